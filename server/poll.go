package server

import (
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/semaphore"
)

// maxPollResults limits the reply to one SEM.POLL.
const maxPollResults = 1000

// poll executes SEM.POLL, which fetches the results of the connection's ASYNC waits.
func (c *conn) poll(call *command.Call) {
	if c.stream.HasInput() || c.extendBatch() {
		// A poll waits only until more input arrives, and now there is more. Add the poll to the batch
		// instead of executing the batch now. Clients send a poll with every write, and ending the batch at each
		// poll would cost an extra round trip to the backend.
		c.addToBatch(call, 0)
		return
	}

	c.execBatch()
	c.awaitResult(call.PollTimeout)
	fetched := c.writeResults()
	if fetched > 0 {
		c.flush() // now, so that commands that arrived during the poll cannot delay a grant
	}
}

// awaitResult blocks until a result is ready, more input arrives, the timeout passes, or the connection ends.
func (c *conn) awaitResult(timeout time.Duration) {
	if timeout == 0 || !c.session.ExpectsResult() {
		return
	}
	c.flush()

	deadline := time.Now().Add(timeout)
	for c.session.ExpectsResult() && !c.stream.HasInput() {
		if _, err := c.read(deadline); err != nil {
			return
		}
	}
}

// writeResults encodes the reply to SEM.POLL, and returns the number of results in it.
func (c *conn) writeResults() int {
	if c.server.shuttingDown() {
		c.writeError(semaphore.ErrShutdown)
		return 0
	}

	results, left := c.session.Results(maxPollResults)
	c.out.ArrayHeader(2)
	c.out.Integer(int64(left))
	c.out.ArrayHeader(len(results))
	for _, result := range results {
		c.out.ArrayHeader(2)
		c.out.Bulk(result.Call.Tag)
		c.writeResult(result)
	}
	return len(results)
}

// writeResult encodes the outcome of one ASYNC wait, as part of the reply to SEM.POLL.
func (c *conn) writeResult(result session.Result) {
	reply := result.Reply
	if reply.Err != nil {
		// Send the error as a string. Some clients fail the whole reply if one element is an error, and would lose
		// the grants in the other elements.
		c.out.Bulk(c.server.sessions.CountError(reply.Err).Error())
		return
	}
	if grant, ok := reply.Value.(*semaphore.Grant); ok {
		c.writeGrant(result.Call, grant, leaseAfter(grant.Lease, time.Since(result.Ended)))
		return
	}
	c.writeReply(result.Call, reply)
}

// leaseAfter returns what remains of a lease after some time.
func leaseAfter(lease, elapsed time.Duration) time.Duration {
	if lease == semaphore.Persist {
		return lease
	}
	return max(0, lease-elapsed)
}
