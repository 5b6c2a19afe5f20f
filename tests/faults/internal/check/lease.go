package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// checkLeaseDurations verifies that grants and renewals have the requested lease.
func checkLeaseDurations(c *checker) []Violation {
	var found []Violation
	for _, o := range c.ops {
		if got, requested := leaseOf(o); got > requested || got < requested-maxElapsed(o.Return-o.Call) {
			found = append(found, c.violation("leases", fmt.Sprintf("got a lease of %v, requested %v", got, requested), o))
		}
	}
	return found
}

// leaseOf returns the granted and the requested lease, or zeros if o sets no lease. It skips acquires with
// WAIT, whose reply a network fault may have delayed.
func leaseOf(o history.Op) (got, requested time.Duration) {
	switch {
	case o.Result.Outcome != history.Done:
	case o.Kind == history.Acquire && o.Wait == 0 && !o.Result.Grant.Replayed:
		return o.Result.Grant.Lease, o.Lease
	case o.Kind == history.Renew && o.Result.Number != 0 && o.Lease != 0:
		return time.Duration(o.Result.Number) * time.Millisecond, o.Lease
	}
	return 0, 0
}

// checkExpiry verifies that leases expire on time.
func checkExpiry(c *checker) []Violation {
	var found []Violation
	for _, g := range c.grants {
		for _, o := range g.ops {
			due := g.latestExpiry(c, o.Call)
			if !live(o) || due == never || o.Call <= due {
				continue
			}
			if delay := c.maxExpiryDelay(g.ack.Call, o.Call); o.Call > due+delay {
				found = append(found, c.violation("expiry", fmt.Sprintf("lease is still live after its expiry at %v (allowed delay: %v)", due, delay), g.ack, o))
			}
		}
	}
	return found
}

// latestExpiry returns when g must have expired in a healthy cluster, or never if that is unknown.
func (g *grant) latestExpiry(c *checker, at time.Duration) time.Duration {
	end := g.ack.Return + maxElapsed(g.ack.Result.Grant.Lease)
	for _, o := range c.ops {
		if o.Holder != g.holder || o.Kind != history.Renew || o.Call > at {
			continue
		}
		switch {
		case o.Result.Outcome == history.Unknown:
			return never
		case o.Result.Outcome == history.Done && o.Result.Number > 0:
			end = max(end, o.Return+maxElapsed(time.Duration(o.Result.Number)*time.Millisecond))
		}
	}
	return end
}

// fastReply is the latency below which a reply proves that the cluster had a leader.
const fastReply = 250 * time.Millisecond

// maxExpiryDelay returns how late a lease held during [from, to] may expire: the time without a leader, plus
// electionDelay per leader change.
func (c *checker) maxExpiryDelay(from, to time.Duration) time.Duration {
	changes := time.Duration(1) // allow for one unobserved election
	for _, r := range c.log.Elections {
		if r.Seen >= from && r.Seen <= to {
			changes++
		}
	}
	return c.config.Slack + changes*electionDelay + leaderlessTime(c.log.Ops, from, to)
}

// leaderlessTime returns how much of [from, to] passed without proof of a leader.
func leaderlessTime(ops []history.Op, from, to time.Duration) time.Duration {
	var proofs []history.Op
	for _, o := range ops {
		decided := o.Result.Outcome == history.Done || o.Result.Outcome == history.Null
		if decided && o.Return-o.Call < fastReply && o.Return >= from && o.Call <= to {
			proofs = append(proofs, o)
		}
	}
	slices.SortFunc(proofs, func(a, b history.Op) int { return cmp.Compare(a.Call, b.Call) })
	var total time.Duration
	last := from
	for _, o := range proofs {
		total += gap(last, o.Return)
		last = max(last, o.Call)
	}
	return total + gap(last, to)
}

func gap(from, to time.Duration) time.Duration {
	if to-from < fastReply {
		return 0
	}
	return to - from
}
