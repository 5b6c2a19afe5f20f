package server

import (
	"slices"
	"strconv"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxBatchBytes is the size of the commands at which a batch is full.
const maxBatchBytes = 64 << 10

// batch holds requests and polls that go to the backend in one call.
type batch struct {
	calls  []command.Call
	bytes  int // the size of the commands on the wire
	rows   int // that its listings ask for
	memory int // an estimate, until the replies are encoded; EXEC counts its calls here too

	lastSize int // the calls in the previous batch, to allocate the array in one step
}

// addToBatch adds a request or a SEM.POLL to the batch. It executes the batch if that is full, and after a blocking
// SEM.ACQUIRE, because later commands must not run until that has its reply. An ordinary page of a listing, such as
// SEM.HOLDERS, fills a batch, so that only about one is in memory at a time.
func (c *conn) addToBatch(call *command.Call, size int) {
	if err := c.enterListings(call.Rows); err != nil {
		c.writeError(err) // enterListings has executed the batch
		return
	}
	if call.MayWait {
		c.session.LimitWait(call)
	}

	b := &c.batch
	if b.calls == nil {
		b.calls = make([]command.Call, 0, b.lastSize)
	}
	b.calls = append(b.calls, *call)
	b.bytes += size
	b.rows += call.Rows
	b.memory += memoryOfCalls(1, size)

	switch {
	case call.Blocks():
		c.execBlocking()
	case b.rows >= semaphore.DefaultCount || len(b.calls) == semaphore.MaxBatch || b.bytes >= maxBatchBytes:
		c.execBatch()
	}
}

// extendBatch reads the next part of a pipeline that is longer than the read buffer, so that it can be one batch. It reports
// whether there was any, and does not block. Call it when the buffer has no complete command left.
func (c *conn) extendBatch() bool {
	if len(c.batch.calls) == 0 || !c.stream.InLongPipeline() {
		return false
	}

	// A client that keeps sending must still get its earlier replies, and must not put off a shutdown.
	if c.out.Len() > 0 || c.server.shuttingDown() {
		return false
	}
	return c.stream.ReadAvailable()
}

// execBlocking executes a batch that ends with a blocking SEM.ACQUIRE, and blocks until that has its reply.
func (c *conn) execBlocking() {
	c.session.SetBlocked(true)
	w := c.execBatch()
	if w == nil {
		c.session.SetBlocked(false)
		return
	}

	c.flush() // earlier replies must not wait for this one
	reply := c.session.Await(w, c.watch)
	c.session.SetBlocked(false) // first, so that a client that has its reply is never listed as blocked

	c.writeReply(w.Call(), reply)
	c.flush()
}

// execBatch passes the batch to the backend and encodes the replies. If the backend has queued a blocking SEM.ACQUIRE, it
// returns that wait instead of a reply. Only execBlocking can get one.
func (c *conn) execBatch() (blocking *session.Wait) {
	calls := c.batch.calls
	if len(calls) == 0 {
		return nil
	}

	c.dropStaleRequests()
	c.chargeBuffers()

	replies := c.session.Do(calls)
	c.batch.memory += memoryOfSlots(replies)
	c.encodePages(calls, replies)

	// Polls and dropped requests have no reply in replies.
	for i := range calls {
		call := &calls[i]
		switch {
		case call.IsPoll:
			c.writeResults()
		case call.Request == nil: // dropped by dropStaleRequests
			c.writeError(session.ErrClientGone)
		default:
			blocking = c.answer(call, replies[0])
			replies = replies[1:]
		}
		c.flushIfFull()
	}

	c.batch = batch{calls: emptied(calls), lastSize: len(calls)}
	return blocking
}

// dropStaleRequests removes the requests with WAIT from the batch if the client has disconnected. The client may
// already have retried on a new connection. The backend queues only the latest request of a holder, so the stale
// request would push the retry out of the queue.
func (c *conn) dropStaleRequests() {
	mayWait := slices.ContainsFunc(c.batch.calls, func(call command.Call) bool { return call.MayWait })
	if !mayWait || !c.stream.Gone() {
		return
	}
	for i := range c.batch.calls {
		if c.batch.calls[i].MayWait {
			c.batch.calls[i].Request = nil
		}
	}
}

// answer encodes the backend's reply to a call, unless the call now blocks. It then returns the wait.
func (c *conn) answer(call *command.Call, reply semaphore.Reply) (blocking *session.Wait) {
	queued, ok := reply.Value.(*semaphore.Waiting)
	if !ok {
		c.writeReply(call, reply)
		return nil
	}

	w := c.session.StartWait(call, queued)
	if !call.Async() {
		return w
	}

	// The status is WAITING rather than QUEUED, because the Java client Lettuce treats QUEUED as the reply to a
	// command inside MULTI.
	limit := call.Request.(semaphore.Acquire).Wait
	c.out.Value(stream.Status("WAITING " + strconv.FormatInt(limit.Milliseconds(), 10)))
	return nil
}
