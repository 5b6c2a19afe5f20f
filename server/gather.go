package server

import (
	"time"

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
		queued := c.stream.HasInput() || c.readAvailable()
		c.gatherer.start(queued, now)
	}
	c.gatherer.answered = 0
}

// gather reads more input for the batch if that is worth it, and reports whether it did. Call it when the read buffer
// has no complete command left.
func (c *conn) gather() bool {
	if len(c.batch.calls) == 0 || c.stream.Err() != nil {
		return false
	}

	// A pipeline that is longer than the read buffer should be one batch. But a client that keeps sending must still get
	// its earlier replies.
	if c.stream.InLongPipeline() && c.out.Len() == 0 && c.readAvailable() {
		return true
	}

	if !c.gatherer.shouldWait(c.batch.requests, time.Now()) {
		return false
	}
	return c.readUntil(c.gatherer.until) == nil // an error that matters comes again at the next read
}

// readAvailable is [stream.Stream.ReadAvailable], except at shutdown. That ends a connection at its next blocking read,
// which a busy client must not put off.
func (c *conn) readAvailable() bool { return !c.server.shuttingDown() && c.stream.ReadAvailable() }
