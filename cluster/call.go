package cluster

import (
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// uncertainAfter is the maximum delay between the end of a WAIT and its reply.
	uncertainAfter = 900 * time.Millisecond
	// maxEncodingAge is how long a call's encoding, and so the WAIT in it, counts as current.
	maxEncodingAge = 10 * time.Millisecond
)

// Why a call was abandoned.
var (
	errNotApplied = errors.New("not applied in time, and never will be")
	errUnresolved = errors.New("outcome unknown")
)

// call is one call of Node.Do: requests of one client that are applied in one step. While the batcher holds a
// call, the batcher's lock guards it.
type call struct {
	requests  []semaphore.Request
	started   time.Duration
	encoded   []byte
	encodedAt time.Duration

	done    chan struct{} // receives once replies or err is set; nil for the node's internal requests
	replies []semaphore.Reply
	err     error // the call is abandoned: its caller has returned, and a late grant must be undone
}

// reset prepares the call for new requests, and reuses its buffer.
func (c *call) reset(requests []semaphore.Request, now time.Duration) {
	c.requests, c.started = requests, now
	c.encode(now)
}

// encode encodes the requests for the log, each with the rest of its WAIT. An abandoned call becomes no-ops
// that keep its sequence numbers: either an earlier copy was applied, or the requests never will be.
func (c *call) encode(now time.Duration) {
	c.encoded, c.encodedAt = c.encoded[:0], now
	for _, r := range c.requests {
		if c.err != nil {
			r = fsm.Noop{}
		} else if now > c.started {
			r = shortenWait(r, now-c.started)
		}
		c.encoded = fsm.AppendRequest(c.encoded, r)
	}
}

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

// hasCaller reports whether a client is blocked on the call.
func (c *call) hasCaller() bool { return c.done != nil && c.err == nil }

// abandon fails the call, if a client is blocked on it.
func (c *call) abandon(err error) {
	if c.hasCaller() {
		c.requests = slices.Clone(c.requests) // the caller reuses its slice
		c.err = err
		c.done <- struct{}{}
	}
}

// blockingWait returns how long the call's connection is blocked if its last request is queued, or 0.
func (c *call) blockingWait() time.Duration {
	last, ok := c.requests[len(c.requests)-1].(semaphore.Acquire)
	if !ok || last.Async {
		return 0
	}
	return last.Wait
}

// deadline returns when the call is abandoned: after hold, or after its blocking WAIT if that is shorter. A
// single blocking Acquire that may already be in a queue gets its whole WAIT.
func (c *call) deadline(hold time.Duration, maybeApplied bool) time.Duration {
	if c.blockingWait() == 0 {
		return c.started + hold
	}
	wait := c.blockingWait() + uncertainAfter
	if !maybeApplied || len(c.requests) > 1 {
		wait = min(hold, wait)
	}
	return c.started + wait
}

// uncertain returns the UNCERTAIN error for a request.
func uncertain(request semaphore.Request) error {
	switch r := request.(type) {
	case semaphore.Acquire:
		return semaphore.Uncertain(r.Holder)
	case semaphore.Release:
		return semaphore.Uncertain(r.Holder)
	case semaphore.Renew:
		return semaphore.Uncertain(r.Holder)
	case semaphore.Cancel:
		return semaphore.Uncertain(r.Holder)
	}
	return semaphore.UncertainAbout(request.Semaphore())
}
