package load

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/tests/faults/internal/history"
)

// Semaphore describes a semaphore in the workload.
type Semaphore struct {
	Key        string
	Capacity   int64
	MaxPermits int64 // per request
	HangUps    bool  // whether waiters sometimes disconnect
}

const (
	minLease, maxLease = 2 * time.Second, 3 * time.Second
	maxWait            = 3 * time.Second
	// Maximum time between two requests, with and without a permit.
	maxHold, maxPause                 = 60 * time.Millisecond, 40 * time.Millisecond
	maxRetries                        = 4
	expiryTimeout, expiryPollInterval = 20 * time.Second, 100 * time.Millisecond
)

// Client runs random acquire cycles. It is not safe for concurrent use.
type Client struct {
	*Caller
	Semaphores []Semaphore
	attempts   int
}

// Run generates load until ctx is done, then finishes the current cycle.
func (c *Client) Run(ctx context.Context) {
	defer c.Close()
	for ctx.Err() == nil {
		s := c.Semaphores[c.Random.IntN(len(c.Semaphores))]
		c.attempts++
		o := history.Op{
			Kind: history.Acquire, Key: s.Key, Holder: fmt.Sprintf("h%d.%d", c.ID, c.attempts),
			Permits: 1 + c.Random.Int64N(s.MaxPermits), Lease: minLease + c.upTo(maxLease-minLease).Truncate(time.Millisecond),
		}
		if c.oneIn(3) {
			c.acquire(ctx, o)
			continue
		}
		o.Wait = c.upTo(maxWait).Truncate(time.Millisecond)
		if s.HangUps && c.oneIn(5) {
			if r := c.HangUp(o, time.Millisecond+c.upTo(o.Wait+time.Millisecond)); r.Outcome == history.Done {
				c.hold(ctx, o, r.Grant)
			}
			continue
		}
		c.acquire(ctx, o)
	}
}

func (c *Client) upTo(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(c.Random.Int64N(int64(d)))
}

func (c *Client) oneIn(n int) bool { return c.Random.IntN(n) == 0 }

func (c *Client) sleepUpTo(d time.Duration) { <-time.After(c.upTo(d)) }

// acquire sends o, retries while the outcome is unknown, and uses the grant.
func (c *Client) acquire(ctx context.Context, o history.Op) {
	r := c.Do(o)
	for tries := 0; r.Outcome == history.Unknown && tries < maxRetries && ctx.Err() == nil; tries++ {
		if c.oneIn(4) {
			c.abandon(o)
			return
		}
		c.SwitchNode()
		r = c.Do(o)
	}
	switch r.Outcome {
	case history.Done:
		c.hold(ctx, o, r.Grant)
	case history.Unknown:
		c.abandon(o)
	default:
		c.verifyRejection(o, r)
	}
}

// abandon cancels and releases an acquire whose outcome is unknown.
func (c *Client) abandon(o history.Op) {
	for _, kind := range []history.Kind{history.Cancel, history.Release} {
		for range maxRetries {
			if r := c.Do(history.Op{Kind: kind, Key: o.Key, Holder: o.Holder}); r.Outcome != history.Unknown && r.Code != unreachable {
				break
			}
			c.SwitchNode()
		}
	}
}

// verifyRejection sometimes follows a failed acquire with a release, which must find no permit.
func (c *Client) verifyRejection(o history.Op, r history.Result) {
	if r.Code == unreachable {
		return
	}
	if r.Outcome == history.Rejected && c.oneIn(2) {
		c.SwitchNode()
	}
	if c.oneIn(4) {
		c.Do(history.Op{Kind: history.Release, Key: o.Key, Holder: o.Holder})
	}
	c.sleepUpTo(maxPause)
}

// hold performs random operations on a grant and then ends it.
func (c *Client) hold(ctx context.Context, o history.Op, g history.Grant) {
	req := history.Op{Key: o.Key, Holder: o.Holder, Token: g.Token}
	if o.Wait > 0 && !c.renew(req, o.Lease) {
		return
	}
	for range c.Random.IntN(4) {
		c.sleepUpTo(maxHold)
		switch c.Random.IntN(8) {
		case 0, 1:
			if !c.renew(req, o.Lease) {
				return
			}
		case 2, 3:
			c.replay(o)
		case 4:
			fresh, ok := c.takeOver(o)
			if !ok {
				return
			}
			old := req
			req.Token = fresh.Token
			c.check(old)
		default:
			c.check(req)
		}
		if c.oneIn(20) {
			c.SwitchNode()
		}
	}
	c.finish(ctx, req)
}

func (c *Client) renew(req history.Op, lease time.Duration) bool {
	req.Kind = history.Renew
	req.Lease = lease
	r := c.Do(req)
	return r.Outcome != history.Done || r.Number > 0
}

func (c *Client) check(req history.Op) history.Result {
	req.Kind = history.Check
	return c.Do(req)
}

// replay repeats the acquire that created the grant.
func (c *Client) replay(o history.Op) {
	o.Wait = 0
	c.Do(o)
}

// takeOver replaces the grant using FRESH. If that fails, it abandons the permit.
func (c *Client) takeOver(o history.Op) (history.Grant, bool) {
	o.Wait = 0
	o.Fresh = true
	r := c.Do(o)
	if r.Outcome != history.Done {
		c.abandon(o)
	}
	return r.Grant, r.Outcome == history.Done
}

// finish releases the grant once or twice, or lets it expire.
func (c *Client) finish(ctx context.Context, req history.Op) {
	if c.oneIn(8) {
		c.awaitExpiry(ctx, req)
		return
	}
	req.Kind = history.Release
	for range maxRetries {
		if r := c.Do(req); r.Outcome == history.Done {
			break
		}
		c.SwitchNode()
	}
	if c.oneIn(3) {
		c.Do(req)
	}
	if c.oneIn(3) {
		c.check(req)
	}
	c.sleepUpTo(maxPause)
}

// awaitExpiry polls the grant until it has expired.
func (c *Client) awaitExpiry(ctx context.Context, req history.Op) {
	for start := time.Now(); time.Since(start) < expiryTimeout && ctx.Err() == nil; {
		if r := c.check(req); r.Outcome == history.Done && r.Number == 0 {
			return
		}
		<-time.After(expiryPollInterval)
	}
}

const pollInterval = 60 * time.Millisecond

// Watcher polls one node for queues, counters and its Raft role. It is not safe for concurrent use.
type Watcher struct {
	*Caller
	Node       *testserver.Node
	Semaphores []Semaphore
	Resized    string // the key of the Resizer's semaphore
}

// Run polls until ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	defer w.Close()
	for i := 0; ctx.Err() == nil; i++ {
		status, err := w.Node.Raft()
		if err == nil && status.Role == "leader" {
			w.History.AddLeader(w.Node.Number, status.Term)
		}
		w.UseNode(w.Node.Number)
		s := w.Semaphores[i%len(w.Semaphores)]
		w.Do(history.Op{Kind: history.Waiters, Key: s.Key})
		if i%3 == 0 {
			w.UseNode(w.Node.Number)
			w.Do(history.Op{Kind: history.Info, Key: s.Key})
		}

		// The next resize would hide a wrong capacity, so read this one every time.
		w.UseNode(w.Node.Number)
		w.Do(history.Op{Kind: history.Info, Key: w.Resized})
		<-time.After(pollInterval)
	}
}
