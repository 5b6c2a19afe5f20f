package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// grant is a grant that at least one reply reported.
type grant struct {
	token   int64
	holder  string
	permits int64
	slots   []int64
	// origin is the request that created the grant. If only replays were seen, it is the holder's first acquire
	// with an unknown outcome.
	origin    history.Op
	hasOrigin bool       // false if no request can have created the grant
	ack       history.Op // first reply that reported the grant
	from      time.Duration
	ops       []history.Op // successful operations on the grant, in call order
	endedBy   time.Duration
}

// checker holds the indexed history of one semaphore.
type checker struct {
	key        string
	capacity   int64
	config     Config
	log        history.Log
	ops        []history.Op // on this semaphore
	grants     []*grant     // sorted by token
	byToken    map[int64]*grant
	byHolder   map[string][]*grant
	unresolved []unresolved
	maxPermits int64 // size of the largest acquire
}

func newChecker(l history.Log, cfg Config, key string) *checker {
	c := &checker{
		key: key, capacity: cfg.Capacity[key], config: cfg, log: l, ops: l.ForKey(key),
		byToken: map[int64]*grant{}, byHolder: map[string][]*grant{}, unresolved: unresolvedAcquires(l, cfg, key),
	}
	for _, o := range c.ops {
		c.maxPermits = max(c.maxPermits, o.Permits)
		if o.Kind == history.Acquire && o.Result.Outcome == history.Done {
			c.addAck(o)
		}
	}
	slices.SortFunc(c.grants, func(a, b *grant) int { return cmp.Compare(a.token, b.token) })
	var from time.Duration
	for _, g := range c.grants {
		c.findOrigin(g)
		// A grant cannot precede one with a smaller token.
		from = max(from, g.origin.Call)
		g.from = from
		c.byHolder[g.holder] = append(c.byHolder[g.holder], g)
	}
	for _, o := range c.ops {
		if g := c.grantForReply(o); g != nil {
			g.ops = append(g.ops, o)
		}
	}
	for _, g := range c.grants {
		g.endedBy = c.firstEnd(g)
	}
	return c
}

// addAck records a reply that reports a grant.
func (c *checker) addAck(o history.Op) {
	reply := o.Result.Grant
	g := c.byToken[reply.Token]
	if g == nil {
		g = &grant{token: reply.Token, holder: reply.Holder, permits: o.Permits, slots: reply.Slots, ack: o}
		c.byToken[reply.Token] = g
		c.grants = append(c.grants, g)
	}
	if o.Return < g.ack.Return {
		g.ack = o
	}
	if !reply.Replayed && !g.hasOrigin {
		g.origin = o
		g.hasOrigin = true
	}
}

// findOrigin sets the origin of a grant that was seen only in replays.
func (c *checker) findOrigin(g *grant) {
	if g.hasOrigin {
		return
	}
	g.origin = g.ack
	for _, o := range c.ops {
		if o.Kind == history.Acquire && o.Holder == g.holder && o.Result.Outcome == history.Unknown && o.Call < g.ack.Return {
			g.origin = o
			g.hasOrigin = true
			return
		}
	}
}

// grantForReply returns the grant that a successful operation refers to, or nil.
func (c *checker) grantForReply(o history.Op) *grant {
	if o.Result.Outcome != history.Done {
		return nil
	}
	switch o.Kind {
	case history.Acquire:
		return c.byToken[o.Result.Grant.Token]
	case history.Renew, history.Release, history.Check:
		return c.grantForRequest(o)
	}
	return nil
}

// grantForRequest returns the grant with o's token or, without a token, the holder's only grant.
func (c *checker) grantForRequest(o history.Op) *grant {
	if o.Token != 0 {
		return c.byToken[o.Token]
	}
	if grants := c.byHolder[o.Holder]; len(grants) == 1 {
		return grants[0]
	}
	return nil
}

// firstEnd returns the call time of the first request that may have released or replaced g.
func (c *checker) firstEnd(g *grant) time.Duration {
	for _, o := range c.ops {
		if o.Holder == g.holder && mayEnd(o, g) {
			return o.Call
		}
	}
	return never
}

func mayEnd(o history.Op, g *grant) bool {
	r := o.Result
	switch {
	case r.Outcome != history.Done && r.Outcome != history.Unknown:
		return false
	case o.Kind == history.Release:
		return (o.Token == 0 || o.Token == g.token) && (r.Outcome == history.Unknown || r.Number == 1)
	case o.Kind == history.Acquire && o.Fresh:
		return r.Outcome == history.Unknown || r.Grant.Token > g.token
	}
	return false
}

// live reports whether o found its grant live.
func live(o history.Op) bool {
	return o.Kind == history.Acquire || o.Result.Number != 0
}

// expiryBound returns the lower bound that o puts on the expiry of g.
func (g *grant) expiryBound(o history.Op) time.Duration {
	switch o.Kind {
	case history.Acquire:
		earliestExpiry := sum(o.Call, minElapsed(o.Result.Grant.Lease))
		if g.hasOrigin && o.Call == g.origin.Call && o.Holder == g.origin.Holder {
			earliestExpiry = max(earliestExpiry, sum(g.from, minElapsed(o.Result.Grant.Lease)))
		}
		return earliestExpiry
	case history.Renew:
		if o.Result.Number > 0 {
			return o.Call + minElapsed(time.Duration(o.Result.Number)*time.Millisecond)
		}
	}
	return 0
}

// earliestExpiry returns a lower bound on the expiry of g, using the replies received by the given time.
func (g *grant) earliestExpiry(by time.Duration) time.Duration {
	var end time.Duration
	for _, o := range g.ops {
		if o.Return <= by {
			end = max(end, g.expiryBound(o))
		}
	}
	return end
}

// liveInterval returns the interval in which g is known to be live. It is empty if begin >= end.
func (g *grant) liveInterval() (begin, end time.Duration) {
	return g.ack.Return, min(g.earliestExpiry(never), g.endedBy)
}
