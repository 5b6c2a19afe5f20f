package server

import (
	"slices"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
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

	if call.MayWait {
		c.session.LimitWait(call)
	}
	c.batch = append(c.batch, *call)
	c.batchBytes += size
	if !call.IsPoll {
		c.batchRequests++
	}

	switch {
	case call.Blocks():
		c.session.SetBlocked(true)
		c.execBatch()
		c.session.SetBlocked(false)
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
	replies := c.session.Do(c.batch)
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
	if !mayWait || !c.stream.Gone() {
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
		c.writeReply(call, reply)
		return
	}

	w := c.session.StartWait(call, waiting)

	if !call.Async() {
		c.blockOn(call, w)
		return
	}

	// The status is WAITING rather than QUEUED, because the Java client Lettuce treats QUEUED as the reply to a
	// command inside MULTI.
	limit := call.Request.(semaphore.Acquire).Wait
	c.out.Value(stream.Status("WAITING " + strconv.FormatInt(limit.Milliseconds(), 10)))
}

// blockOn blocks the connection until the wait of a call has ended, and sends its reply.
func (c *conn) blockOn(call *command.Call, w *session.Wait) {
	c.flush() // earlier replies must not wait for this one
	c.releaseBuffers()

	reply := c.session.Await(w, c.watch)
	c.session.SetBlocked(false) // first, so that a client that has its reply is never listed as blocked

	c.writeReply(call, reply)
	c.flush()
}
