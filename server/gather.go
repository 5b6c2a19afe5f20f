package server

import (
	"errors"
	"os"
	"time"

	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/semaphore"
)

const (
	// maxGatherDelay limits how long a batch waits for more requests, however slow the backend is.
	maxGatherDelay = 2 * time.Millisecond
	// minGatherPause and maxGatherPause limit the time without delays that follows a useless delay.
	minGatherPause = time.Millisecond
	maxGatherPause = time.Second
)

// gatherer decides how long the batch of a connection waits for the other threads that share the connection. It is a
// commit delay for one connection. The backend cannot do this, because a connection reads nothing while it calls the
// backend.
//
// Threads that were answered together send their next requests together, but not in one write. If the first of these
// requests went to the backend at once, the others would wait for it. From then on, two groups of threads would take
// turns, and each request would take two calls to the backend. So the batch waits for most of the threads that were just
// answered. It waits no longer than the last call took, because that is all it can save.
//
// Independent requests do not come back like that, and a delay only makes them slower. So a delay that times out counts
// as useless, and is followed by a pause without delays. Each useless delay doubles that pause, and each useful one
// shortens it by a quarter.
type gatherer struct {
	// These fields describe the replies in the write buffer.
	answered int           // how many requests were answered without a wait, so that their threads can send again
	callTime time.Duration // how long the last call to the backend took

	// These fields describe the delay of the next batch.
	expected    int       // the requests to wait for; 0 if there is no delay
	countQueued bool      // requests arrived before the replies were sent, and shouldWait has yet to add them to expected
	until       time.Time // when the delay ends in any case
	waited      bool      // the batch has had to wait

	pause       time.Duration // at most maxGatherPause
	pausedUntil time.Time
}

// shouldStart reports whether the replies in the write buffer are worth a delay. One reply is not, so that a client
// with one request at a time never pays for this mechanism.
func (g *gatherer) shouldStart(now time.Time) bool {
	return g.answered > 1 && !now.Before(g.pausedUntil)
}

// start begins a delay. queued says whether requests have arrived while the backend was busy.
func (g *gatherer) start(queued bool, now time.Time) {
	g.expected = g.answered
	g.countQueued = queued
	g.until = now.Add(min(g.callTime, maxGatherDelay))
}

// shouldWait reports whether a batch of this size should wait for more requests, at most until g.until.
func (g *gatherer) shouldWait(size int, now time.Time) bool {
	if g.countQueued {
		g.countQueued = false
		g.expected += size
	}
	if g.isComplete(size) || !now.Before(g.until) {
		return false
	}
	g.waited = true
	return true
}

// isComplete reports whether a batch has 7/8 of the expected requests. It does not wait for the slowest threads.
func (g *gatherer) isComplete(size int) bool {
	return size >= min(g.expected-g.expected/8, semaphore.MaxBatch)
}

// end records that a batch of this size goes to the backend.
func (g *gatherer) end(size int, now time.Time) {
	useful := g.isComplete(size) && now.Before(g.until)
	switch {
	case g.waited && useful:
		g.pause -= g.pause / 4
	case g.waited:
		g.pause = min(max(2*g.pause, minGatherPause), maxGatherPause)
		g.pausedUntil = now.Add(g.pause)
	}

	g.expected = 0
	g.countQueued = false
	g.waited = false
}

// expectRequests starts the delay of the next batch. Call it just before the replies are written. The threads that
// await them cannot have sent anything yet, so the input up to then comes from other threads.
func (c *conn) expectRequests() {
	now := time.Now()
	if c.gatherer.shouldStart(now) {
		queued := !c.in.empty() || c.readAvailable()
		c.gatherer.start(queued, now)
	}
	c.gatherer.answered = 0
}

// gather reads more input for the batch if that is worth it, and reports whether it did. Call it when the read buffer
// has no complete command left.
func (c *conn) gather() bool {
	if len(c.batch) == 0 || c.readErr != nil || c.writeErr != nil {
		return false
	}

	// A client that keeps sending must still get its earlier replies.
	repliesWaiting := len(c.out.buf) > 0
	// Leave a large command to conn.read, which charges it to the budget and lets other connections take turns.
	largeCommand := c.in.buffered() >= bufferSize

	// Otherwise a pipeline that is longer than the read buffer should be one batch.
	if c.in.full() && !repliesWaiting && !largeCommand && c.readAvailable() {
		return true
	}

	if !c.gatherer.shouldWait(c.batchRequests, time.Now()) {
		return false
	}
	err := c.readUntil(c.gatherer.until)
	switch {
	case err == nil:
		return true
	case errors.Is(err, errNoAuth):
		c.closing = true
	case !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, semaphore.ErrShutdown):
		c.readErr = err
	}
	return false
}

// readAvailable adds the input that has already arrived to the read buffer, and reports whether there was any.
func (c *conn) readAvailable() bool {
	// A shutdown ends a connection at its next blocking read, which a busy client must not put off.
	if c.readErr != nil || c.server.shuttingDown() {
		return false
	}

	n, err := c.in.fill(nonblockingReader{c.socket})
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.readErr = err
	}
	if n == 0 {
		return false
	}
	c.peeked = true
	c.lastRead.Store(time.Now().UnixMilli())
	return true
}

// nonblockingReader returns os.ErrDeadlineExceeded where a read would block.
type nonblockingReader struct{ socket *socket.Conn }

func (r nonblockingReader) Read(b []byte) (int, error) { return r.socket.ReadNow(b) }
