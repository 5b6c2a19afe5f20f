package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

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
