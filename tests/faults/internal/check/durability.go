package check

import (
	"fmt"
	"slices"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// checkDurability verifies that no reply contradicts a grant that is known to be live.
func checkDurability(c *checker) []Violation {
	var found []Violation
	for _, o := range c.ops {
		for _, g := range c.byHolder[o.Holder] {
			begin, end := g.liveInterval()
			if o.Call < begin || o.Return >= end {
				continue
			}
			if reason := g.contradiction(o); reason != "" {
				found = append(found, c.violation("acknowledged grants", reason, g.ack, o))
			}
		}
	}
	return found
}

// contradiction describes how o contradicts g, or returns "".
func (g *grant) contradiction(o history.Op) string {
	r := o.Result
	switch {
	case r.Outcome == history.Null && !o.Fresh:
		return "the holder's retry got a null reply"
	case r.Outcome != history.Done:
		return ""
	case o.Kind == history.Acquire && !o.Fresh:
		return g.replayMismatch(o)
	case o.Kind == history.Renew || o.Kind == history.Release || o.Kind == history.Check:
		if (o.Token == 0 || o.Token == g.token) && r.Number == 0 {
			return "a live grant is reported as not held"
		}
	}
	return ""
}

// replayMismatch describes how the reply to a retry differs from g, or returns "".
func (g *grant) replayMismatch(o history.Op) string {
	reply := o.Result.Grant
	switch {
	case reply.Token != g.token:
		return "the holder's retry got a different grant"
	case !reply.Replayed:
		return "the holder's retry is not marked as replayed"
	case !slices.Equal(reply.Slots, g.slots):
		return fmt.Sprintf("slots changed from %v to %v", g.slots, reply.Slots)
	case reply.Lease+rounding < g.earliestExpiry(o.Call)-o.Return:
		return fmt.Sprintf("lease has %v left, less than acknowledged", reply.Lease)
	case reply.Lease > maxElapsed(max(g.origin.Lease, g.ack.Lease)):
		return fmt.Sprintf("lease has %v left, more than requested", reply.Lease)
	}
	return ""
}

// checkReleases verifies that a grant is released at most once and is never live after it has ended.
func checkReleases(c *checker) []Violation {
	var found []Violation
	for _, g := range c.grants {
		endedAt := never // time of the first reply that shows the grant has ended
		var endedBy, released history.Op
		for _, o := range g.ops {
			ends := o.Kind == history.Release && o.Result.Number == 1
			if ends && released.Kind != "" {
				found = append(found, c.violation("releases", "a grant is released twice", released, o))
			}
			if ends {
				released = o
			}
			// A request that was sent before the grant was acknowledged may simply have come too early.
			findsEnded := !live(o) && o.Call >= g.ack.Return
			if (ends || findsEnded) && o.Return < endedAt {
				endedAt = o.Return
				endedBy = o
			}
		}
		for _, o := range g.ops {
			if live(o) && o.Call > endedAt {
				found = append(found, c.violation("releases", "a grant is live after it ended", g.ack, endedBy, o))
			}
		}
	}
	return append(found, c.grantsAfterNull()...)
}

// grantsAfterNull finds clients that hold a permit although their acquire failed.
func (c *checker) grantsAfterNull() []Violation {
	last := map[string]history.Op{} // latest acquire by holder
	var found []Violation
	for _, o := range c.ops {
		if o.Kind == history.Acquire {
			last[o.Holder] = o
			continue
		}

		freesPermit := o.Kind == history.Release && o.Token == 0 && o.Result.Outcome == history.Done && o.Result.Number == 1
		before, ok := last[o.Holder]
		if !freesPermit || !ok || before.Result.Outcome == history.Done {
			continue
		}

		// A failed retry or takeover leaves the holder with its earlier grant.
		hadGrant := slices.ContainsFunc(c.byHolder[o.Holder], func(g *grant) bool { return g.ack.Return <= before.Call })
		if !hadGrant && !c.mayHold(o.Holder, o.Call, o.Return) {
			found = append(found, c.violation("replies", "a failed acquire holds a permit", before, o))
		}
	}
	return found
}

// checkSettings verifies that SEM.INFO shows the capacity of the last acknowledged resize, or of one that began later.
//
// A resize with an unknown outcome may take effect after its call has returned, but not after a newer one. The newer one
// raises the revision that the older one names.
func checkSettings(c *checker) []Violation {
	// The creation counts as a resize that was acknowledged before the history began.
	creation := history.Op{
		Kind:     history.Resize,
		Key:      c.key,
		Capacity: c.capacity,
		Call:     -1,
		Return:   -1,
		Result:   history.Result{Outcome: history.Done},
	}
	changes := []history.Op{creation}
	for _, o := range c.ops {
		if o.Kind == history.Resize && o.Result.Outcome != history.Rejected {
			changes = append(changes, o)
		}
	}

	var found []Violation
	for _, read := range c.ops {
		if read.Kind != history.Info || read.Result.Outcome != history.Done {
			continue
		}

		shown := slices.IndexFunc(changes, func(o history.Op) bool {
			return o.Capacity == read.Result.Counters.Capacity && o.Call <= read.Return
		})
		if shown < 0 {
			found = append(found, c.violation("settings", "no resize can have set this capacity", read))
			continue
		}

		newer := slices.IndexFunc(changes, func(o history.Op) bool {
			return o.Result.Outcome == history.Done && o.Call > changes[shown].Return && o.Return < read.Call
		})
		if newer >= 0 {
			found = append(found, c.violation("settings", "an acknowledged resize is not in force", changes[shown], changes[newer], read))
		}
	}
	return found
}
