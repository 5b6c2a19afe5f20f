package batcher

import (
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// UncertainAfter is how long after the end of a WAIT the node still waits for the outcome. Then it answers
	// UNCERTAIN, because semaphore.Backend promises a reply within a second.
	UncertainAfter = 900 * time.Millisecond
	// maxEncodingAge is the age at which a call is encoded again before it is sent. The encoding contains the
	// remaining WAIT, so an old one would make the request wait too long.
	maxEncodingAge = 10 * time.Millisecond
)

// Why a call was abandoned.
var (
	ErrNotApplied = errors.New("not applied in time, and never will be") // the client gets CLUSTERDOWN
	ErrUncertain  = errors.New("outcome unknown")                        // the client gets UNCERTAIN
)

// Call is a list of requests that are applied in one step. While the batcher holds a call, the batcher's lock
// guards it. A call is in one of three states:
//
//	has a caller   a client is blocked on it in Batcher.Wait
//	abandoned      the caller has returned with an error, so a late grant must be undone
//	internal       the node has submitted it, and nobody waits for it
type Call struct {
	requests  []semaphore.Request // never empty
	started   time.Duration       // when the node got the requests; their WAIT counts from then
	encoded   []byte              // the requests as they appear in the log
	encodedAt time.Duration
	weight    int // see weightOf

	// done wakes the caller once replies or err is set. It is nil for an internal call.
	// Invariant: a call with replies belongs to the caller alone, because Batcher.Wait recycles it for other requests.
	done    chan struct{}
	replies []semaphore.Reply
	err     error // why the call was abandoned
}

// Requests returns the requests of the call.
func (c *Call) Requests() []semaphore.Request { return c.requests }

// Started returns when the call was queued. The WAIT of its requests counts from then.
func (c *Call) Started() time.Duration { return c.started }

// Answer wakes the caller with one reply per request. The call must have a caller, and its batch must be complete.
// The call must not be used afterwards.
func (c *Call) Answer(replies []semaphore.Reply) {
	c.replies = replies
	c.done <- struct{}{}
}

// reset prepares the call for new requests, and reuses its buffer.
func (c *Call) reset(requests []semaphore.Request, now time.Duration) {
	c.requests = requests
	c.started = now
	c.encode(now)
	c.weight = weightOf(requests, len(c.encoded))
}

// encode encodes the requests for the log, each with its remaining WAIT.
//
// The requests of an abandoned call must not take effect any more. They cannot be left out either, because the
// session's sequence numbers must have no gaps. So each one is encoded as a no-op.
func (c *Call) encode(now time.Duration) {
	c.encoded = c.encoded[:0]
	c.encodedAt = now
	for _, r := range c.requests {
		if c.IsAbandoned() {
			r = fsm.Noop{}
		} else if now > c.started {
			r = shortenWait(r, now-c.started)
		}
		c.encoded = fsm.AppendRequest(c.encoded, r)
	}
}

// shortenWait returns the request with the time that has passed deducted from its WAIT, if it has one.
func shortenWait(request semaphore.Request, waited time.Duration) semaphore.Request {
	switch r := request.(type) {
	case semaphore.Acquire:
		r.Wait = max(0, r.Wait-waited)
		return r
	case fsm.Resume:
		r.Wait = max(0, r.Wait-waited)
		return r
	}
	return request
}

func (c *Call) isInternal() bool { return c.done == nil }

// IsAbandoned reports whether the caller has returned with an error.
func (c *Call) IsAbandoned() bool { return c.err != nil }

// HasCaller reports whether a client is blocked on the call.
func (c *Call) HasCaller() bool { return !c.isInternal() && !c.IsAbandoned() }

// abandon fails the call, if a client is blocked on it.
func (c *Call) abandon(err error) {
	if !c.HasCaller() {
		return
	}
	c.requests = slices.Clone(c.requests) // the caller reuses its slice
	c.err = err
	c.done <- struct{}{}
}

// blockingWait returns the WAIT of the call's last request if that is an Acquire without ASYNC, and otherwise 0.
// Such a request blocks the client's connection while it is queued.
func (c *Call) blockingWait() time.Duration {
	last, ok := c.requests[len(c.requests)-1].(semaphore.Acquire)
	if !ok || last.Async {
		return 0
	}
	return last.Wait
}

// deadline returns when the node abandons the call. hold is the normal limit. maybeApplied says that
// the call was sent to a leader and may be in the log.
func (c *Call) deadline(hold time.Duration, maybeApplied bool) time.Duration {
	wait := c.blockingWait()
	if wait == 0 {
		return c.started + hold
	}

	// A single Acquire that may already be in a wait queue gets its whole WAIT, so that it keeps its position.
	endOfWait := c.started + wait + UncertainAfter
	if maybeApplied && len(c.requests) == 1 {
		return endOfWait
	}
	return min(endOfWait, c.started+hold)
}
