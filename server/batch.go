package server

import (
	"slices"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxBatchBytes is the size of the commands at which a batch is full.
const maxBatchBytes = 64 << 10

// addToBatch adds a request or a SEM.POLL to the batch. It executes the batch if that is full, and after two kinds
// of request. One is a blocking SEM.ACQUIRE, because later commands must not run until it has its reply. The other
// is a listing, such as SEM.HOLDERS, so that only one page of rows is in memory at a time.
func (c *conn) addToBatch(call *command.Call, size int) {
	if err := c.enterListings(call.Rows); err != nil {
		c.writeError(err) // enterListings has executed the batch
		return
	}

	c.batch = append(c.batch, *call)
	c.batchBytes += size
	if !call.IsPoll {
		c.batchRequests++
	}

	switch {
	case call.Blocks():
		// Mark the connection as blocked before the backend queues the request, so that CLIENT UNBLOCK works as soon
		// as the request appears in the queue.
		c.blocked.Store(&blockedCall{unblock: make(chan error, 1)})
		c.execBatch()
		c.blocked.Store(nil)
	case call.Rows > 0 || len(c.batch) == semaphore.MaxBatch || c.batchBytes >= maxBatchBytes:
		c.execBatch()
	}
}

// execBatch passes the batch to the backend and encodes the replies.
func (c *conn) execBatch() {
	if len(c.batch) == 0 {
		return
	}

	c.dropStaleRequests()
	c.chargeBuffers()

	began := time.Now()
	c.gatherer.end(c.batchRequests, began)
	replies := c.callBackend(c.batch, c.doPipeline)
	c.gatherer.callTime = time.Since(began)
	c.encodePages(c.batch, replies)

	// Polls and dropped requests have no reply in replies.
	for i := range c.batch {
		call := &c.batch[i]
		switch {
		case call.IsPoll:
			c.writeResults()
			c.flushIfFull()
		case call.Request == nil: // dropped by dropStaleRequests
			c.writeNoPermit(call, semaphore.Reply{})
		default:
			reply := replies[0]
			replies = replies[1:]
			c.answer(call, reply)
		}
	}

	clear(c.batch)
	c.batch = c.batch[:0]
	c.batchRequests = 0
	c.batchBytes = 0
}

// dropStaleRequests removes the requests with WAIT from the batch if the client has disconnected. The client may
// already have retried on a new connection. The backend queues only the latest request of a holder, so the stale
// request would push the retry out of the queue.
func (c *conn) dropStaleRequests() {
	mayWait := slices.ContainsFunc(c.batch, func(call command.Call) bool { return call.MayWait })
	if !mayWait || !c.disconnected() {
		return
	}
	for i := range c.batch {
		if c.batch[i].MayWait {
			c.batch[i].Request = nil
		}
	}
}

// answer encodes the backend's reply to a call. If the backend has queued a request without ASYNC, answer blocks
// until the wait has ended.
func (c *conn) answer(call *command.Call, reply semaphore.Reply) {
	waiting, queued := reply.Value.(*semaphore.Waiting)
	if !queued {
		c.gatherer.answered++
		c.server.metrics.countImmediate(call.Request, reply)
		c.writeReply(call, reply)
		return
	}

	w := c.startWait(call, waiting)

	// The users may have been reloaded while the call was in the batch, where cancelForbiddenWaits does not look.
	if err := command.AuthorizeWait(c.user, call); err != nil {
		w.leave(w.backend.Cancel, err)
	}

	if !call.Async() {
		c.blockOn(w)
		return
	}

	// The status is WAITING rather than QUEUED, because the Java client Lettuce treats QUEUED as the reply to a
	// command inside MULTI.
	limit := call.Request.(semaphore.Acquire).Wait
	c.out.Value(stream.Status("WAITING " + strconv.FormatInt(limit.Milliseconds(), 10)))
}

// callBackend passes the requests of calls to do, and returns a reply for each call that has a request.
func (c *conn) callBackend(calls []command.Call, do func([]semaphore.Request) []semaphore.Reply) []semaphore.Reply {
	c.requests = c.requests[:0]
	for i := range calls {
		if r := calls[i].Request; r != nil {
			c.requests = append(c.requests, r)
		}
	}
	if len(c.requests) == 0 {
		return nil
	}
	defer clear(c.requests) // keep the array, but not the requests' strings

	replies := do(c.requests)

	next := 0 // index in replies
	for i := range calls {
		call := &calls[i]
		if call.Request == nil {
			continue
		}
		reply := &replies[next]
		next++

		noPermit := reply.Value == nil && reply.Err == nil
		if noPermit && call.WaitDenied != nil {
			reply.Err = call.WaitDenied
		}
		c.observe(call.Request, *reply, 0)
	}
	return replies
}
