package server

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// addToBatch adds a request to the batch, and executes the batch if it must end here. A blocking request ends
// it because later commands must wait for its reply. A listing ends it so that only one page is in memory.
func (c *conn) addToBatch(call *call) {
	c.batch = append(c.batch, *call)
	switch {
	case call.mayBlock:
		c.execBlockingBatch()
	case call.rows > 0 || len(c.batch) == semaphore.MaxBatch:
		c.execBatch()
	}
}

// execBlockingBatch executes a batch whose last request may have to wait.
func (c *conn) execBlockingBatch() {
	if c.disconnected() {
		// Skip that request. The client may already have retried on a new connection, and this stale request
		// would supersede the retry.
		c.batch = c.batch[:len(c.batch)-1]
		c.execBatch()
		c.out.nullArray()
		return
	}
	// Set this first, so that CLIENT UNBLOCK works as soon as the request appears in the queue.
	c.blocked.Store(&blockedCall{since: time.Now(), unblock: make(chan error, 1)})
	c.execBatch()
	c.blocked.Store(nil)
}

// execBatch passes the batch to the backend and encodes the replies.
func (c *conn) execBatch() {
	for i, reply := range c.callBackend(c.batch) {
		if waiting, ok := reply.Value.(*semaphore.Waiting); ok { // only the last request can wait
			c.waitForGrant(c.batch[i], waiting)
			break
		}
		c.server.metrics.countImmediate(c.batch[i].request, reply)
		c.writeReply(&c.batch[i], reply)
	}
	clear(c.batch)
	c.batch = c.batch[:0]
}

// callBackend returns a reply for each call that has a request.
func (c *conn) callBackend(calls []call) []semaphore.Reply {
	c.requests = c.requests[:0]
	for i := range calls {
		if r := calls[i].request; r != nil {
			c.requests = append(c.requests, r)
		}
	}
	if len(c.requests) == 0 {
		return nil
	}
	defer clear(c.requests)
	replies := c.server.backend.Do(c.requests)
	for i, reply := range replies {
		c.observe(c.requests[i], reply, 0)
	}
	return replies
}
