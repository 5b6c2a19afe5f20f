package server

import (
	"slices"
	"strconv"

	"github.com/semserver/semserver/semaphore"
)

// addToBatch adds a request or a poll to the batch, and executes the batch if it must end here. A blocking request
// ends it because later commands must wait for its reply. A listing ends it so that only one page is in memory.
func (c *conn) addToBatch(call *call) {
	c.batch = append(c.batch, *call)
	switch {
	case call.mayWait && !call.async():
		// Set this first, so that CLIENT UNBLOCK works as soon as the request appears in the queue.
		c.blocked.Store(&blockedCall{unblock: make(chan error, 1)})
		c.execBatch()
		c.blocked.Store(nil)
	case call.rows > 0 || len(c.batch) == semaphore.MaxBatch:
		c.execBatch()
	}
}

// execBatch passes the batch to the backend and encodes the replies.
func (c *conn) execBatch() {
	c.dropStaleRequests()
	replies := c.callBackend(c.batch)

	// Polls and dropped requests have no reply in replies.
	for i := range c.batch {
		call := &c.batch[i]
		switch {
		case call.isPoll:
			c.writeResults()
			c.flushIfFull()
		case call.request == nil: // dropped
			c.out.nullArray()
		default:
			reply := replies[0]
			replies = replies[1:]
			c.answer(call, reply)
		}
	}

	clear(c.batch)
	c.batch = c.batch[:0]
}

// dropStaleRequests keeps a client that has disconnected out of the queues. It may already have retried on a new
// connection, and a stale request would supersede the retry.
func (c *conn) dropStaleRequests() {
	mayWait := slices.ContainsFunc(c.batch, func(call call) bool { return call.mayWait })
	if !mayWait || !c.disconnected() {
		return
	}
	for i := range c.batch {
		if c.batch[i].mayWait {
			c.batch[i].request = nil
		}
	}
}

// answer encodes the backend's reply to a call. If that has been queued without ASYNC, answer blocks.
func (c *conn) answer(call *call, reply semaphore.Reply) {
	waiting, queued := reply.Value.(*semaphore.Waiting)
	if !queued {
		c.server.metrics.countImmediate(call.request, reply)
		c.writeReply(call, reply)
		return
	}

	w := c.startWait(call, waiting)
	if !call.async() {
		c.blockOn(w)
		return
	}
	// Not QUEUED, which Lettuce takes for part of a transaction.
	limit := call.request.(semaphore.Acquire).Wait
	c.out.value(status("WAITING " + strconv.FormatInt(limit.Milliseconds(), 10)))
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
	defer clear(c.requests) // keep the array, but not the requests' strings

	replies := c.server.backend.Do(c.requests)
	for i, reply := range replies {
		c.observe(c.requests[i], reply, 0)
	}
	return replies
}
