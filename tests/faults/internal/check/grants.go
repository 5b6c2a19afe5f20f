package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// checkCapacity verifies that live grants never exceed the capacity or share a slot.
func checkCapacity(c *checker) []Violation {
	type edge struct {
		at time.Duration
		g  *grant
	}
	var begins []edge
	for _, g := range c.grants {
		if begin, end := g.liveInterval(); begin < end {
			begins = append(begins, edge{begin, g})
		}
	}
	slices.SortFunc(begins, func(a, b edge) int { return cmp.Compare(a.at, b.at) })

	var found []Violation
	var held []*grant
	for _, e := range begins {
		held = slices.DeleteFunc(held, func(g *grant) bool { _, end := g.liveInterval(); return end <= e.at })
		for _, g := range held {
			if overlap(g.slots, e.g.slots) {
				found = append(found, c.violation("slots", fmt.Sprintf("slots %v and %v of two live grants overlap", g.slots, e.g.slots), g.ack, e.g.ack))
			}
		}
		held = append(held, e.g)
		if permits := permitsOf(held); permits > c.capacity {
			found = append(found, c.violation("capacity", fmt.Sprintf("%d permits are held at %v, but the capacity is %d", permits, e.at, c.capacity), acksOf(held)...))
		}
	}
	return found
}

func overlap(a, b []int64) bool {
	return slices.ContainsFunc(a, func(slot int64) bool { return slices.Contains(b, slot) })
}

func permitsOf(grants []*grant) int64 {
	var permits int64
	for _, g := range grants {
		permits += g.permits
	}
	return permits
}

func acksOf(grants []*grant) []history.Op {
	var ops []history.Op
	for _, g := range grants {
		ops = append(ops, g.ack)
	}
	return ops
}

// checkCounters verifies that SEM.INFO is consistent and that each permit has one valid slot.
func checkCounters(c *checker) []Violation {
	var found []Violation
	for _, o := range c.ops {
		if o.Kind != history.Info || o.Result.Outcome != history.Done {
			continue
		}
		counters := o.Result.Counters
		if counters.InUse > counters.Capacity || counters.Available != counters.Capacity-counters.InUse {
			found = append(found, c.violation("capacity", "the counters do not add up to the capacity", o))
		}
	}
	for _, g := range c.grants {
		outside := slices.ContainsFunc(g.slots, func(slot int64) bool { return slot < 0 || slot >= c.capacity })
		if outside || int64(len(g.slots)) != g.permits {
			found = append(found, c.violation("slots", fmt.Sprintf("grant of %d permits at capacity %d has slots %v", g.permits, c.capacity, g.slots), g.ack))
		}
	}
	return found
}

// checkTokenOrder verifies that tokens are unique, and that a grant requested after another was acknowledged
// has a larger token.
func checkTokenOrder(c *checker) []Violation {
	found := c.duplicateTokens()
	var earliest *grant // first acknowledged grant with a larger token
	for i := len(c.grants) - 1; i >= 0; i-- {
		g := c.grants[i]
		if earliest != nil && earliest.ack.Return < g.origin.Call {
			found = append(found, c.violation("tokens", fmt.Sprintf("token %d was issued after %d", g.token, earliest.token), earliest.ack, g.origin))
		}
		if earliest == nil || g.ack.Return < earliest.ack.Return {
			earliest = g
		}
	}
	return found
}

func (c *checker) duplicateTokens() []Violation {
	var found []Violation
	for _, g := range c.grants {
		if !g.hasOrigin {
			found = append(found, c.violation("tokens", "replay of a grant that no request created", g.ack))
		}
		for _, o := range g.ops {
			if o.Kind != history.Acquire {
				continue
			}
			reply := o.Result.Grant
			twice := !reply.Replayed && (o.Call != g.origin.Call || o.Client != g.origin.Client)
			if reply.Holder != g.holder || o.Holder != g.holder || twice {
				found = append(found, c.violation("tokens", fmt.Sprintf("token %d was issued twice", g.token), g.origin, o))
			}
		}
	}
	return found
}
