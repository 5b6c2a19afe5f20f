package check

import (
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// Verdict is the result of the linearizability check for one semaphore.
type Verdict struct {
	Key string
	// Undecided is set if the search timed out.
	Linearizable, Undecided bool
	Steps                   int
	Description             string // explains a failure
	From, To                time.Duration
}

// Linearizable checks the history of each semaphore. The timeout applies to each one separately.
func Linearizable(l history.Log, cfg Config, timeout time.Duration) []Verdict {
	var all []Verdict
	for _, key := range l.Keys() {
		all = append(all, newChecker(l, cfg, key).search(timeout))
	}
	return all
}

func (c *checker) search(timeout time.Duration) Verdict {
	m, operations := c.machine()
	seed := maphash.MakeSeed()
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{state{}} },
		Step: func(s, in, _ any) []any {
			var all []any
			for _, next := range m.next(s.(state), in.(step)) {
				all = append(all, next)
			}
			return all
		},
		Equal: func(a, b any) bool { return equal(a.(state), b.(state)) },
		Hash:  func(s any) uint64 { return hash(seed, s.(state)) },
	}
	result, partial := porcupine.CheckOperationsVerbose(model.ToModel(), operations, timeout)
	v := Verdict{
		Key: c.key, Steps: len(operations),
		Linearizable: result == porcupine.Ok, Undecided: result == porcupine.Unknown,
	}
	if result == porcupine.Illegal {
		v.explain(operations, partial)
	}
	return v
}

// machine returns the model and its input operations.
func (c *checker) machine() (*machine, []porcupine.Operation) {
	m := &machine{capacity: c.capacity, maxPermits: c.maxPermits}
	ranks := map[int64]int{}
	for i, g := range c.grants {
		ranks[g.token] = i
		m.grants = append(m.grants, grantInfo{holder: g.holder, permits: g.permits, slots: g.slots, endedBy: g.firstUnresolvedEnd(c)})
	}
	var operations []porcupine.Operation
	add := func(o history.Op, st step) {
		st.call = o.Call
		st.ret = o.Return
		if st.effect == effectLive || st.effect == effectRelease {
			m.grants[st.rank].liveReplies++
		}
		operations = append(operations, porcupine.Operation{
			ClientId: o.Client, Input: st, Output: o.String(), Call: int64(st.call), Return: int64(st.ret),
		})
	}
	for _, g := range c.grants {
		if !g.hasOrigin {
			add(g.ack, step{effect: effectImpossible})
			continue
		}
		got := g.origin
		got.Return = max(got.Return, g.ack.Return)
		lease := g.origin.Lease
		if g.origin.Result.Outcome == history.Done {
			got = g.origin
			lease = g.origin.Result.Grant.Lease
		}
		add(got, step{effect: effectGrant, rank: ranks[g.token], lease: lease, fresh: g.origin.Fresh})
	}
	for _, o := range c.ops {
		if st := c.step(o, ranks); st.effect != "" {
			add(o, st)
		}
	}
	return m, operations
}

// firstUnresolvedEnd returns the call time of the first unresolved request that may have ended g. Such a request
// is no step of the model: its outcome is unknown, or it is a release without a token by a holder that has had several grants.
func (g *grant) firstUnresolvedEnd(c *checker) time.Duration {
	for _, o := range c.ops {
		if o.Holder == g.holder && c.grantForReply(o) == nil && mayEnd(o, g) {
			return o.Call
		}
	}
	return never
}

// step converts o to a model step. It returns the zero step if o does not affect the model.
func (c *checker) step(o history.Op, ranks map[int64]int) step {
	r := o.Result
	switch {
	case r.Outcome == history.Null && o.Kind == history.Acquire:
		if c.mayBePaused(o) {
			return step{} // permits may have been free
		}
		return step{effect: effectFull, permits: o.Permits, unresolved: c.unresolvedPermits(o.Call, o.Return)}
	case r.Outcome != history.Done:
		return step{}
	case o.Kind == history.Info:
		return step{effect: effectCount, inUse: r.Counters.InUse, unresolved: c.unresolvedPermits(o.Call, o.Return)}
	}
	g := c.grantForReply(o)
	if g == nil {
		return c.stepForUnknownGrant(o)
	}
	st := step{rank: ranks[g.token]}
	switch {
	case o.Kind == history.Acquire && !r.Grant.Replayed && o.Call == g.origin.Call && o.Client == g.origin.Client:
		return step{} // the grant itself
	case o.Kind == history.Acquire && !r.Grant.Replayed:
		st.effect = effectImpossible
	case o.Kind == history.Acquire:
		st.effect = effectLive
		st.lease = r.Grant.Lease
	case r.Number == 0:
		st.effect = effectNotLive
	case o.Kind == history.Release:
		st.effect = effectRelease
	case o.Kind == history.Renew:
		st.effect = effectLive
		st.lease = time.Duration(r.Number) * time.Millisecond
	case o.Kind == history.Check:
		st.effect = effectLive
	}
	return st
}

// stepForUnknownGrant converts an operation on a grant that no reply reported.
func (c *checker) stepForUnknownGrant(o history.Op) step {
	switch o.Kind {
	case history.Renew, history.Release, history.Check:
		if o.Result.Number != 0 && len(c.byHolder[o.Holder]) == 0 && !c.mayHold(o.Holder, o.Call, o.Return) {
			return step{effect: effectImpossible}
		}
	}
	return step{}
}

// explain describes where the longest partial linearization ends.
func (v *Verdict) explain(operations []porcupine.Operation, partial porcupine.LinearizationInfo) {
	var longest []porcupine.Operation
	for _, order := range partial.PartialLinearizationsOperations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	done := map[any]bool{}
	for _, o := range longest {
		done[o.Output] = true
	}
	var lines []string
	for _, o := range longest[max(0, len(longest)-8):] {
		lines = append(lines, fmt.Sprint("    ok     ", o.Output))
	}
	// The search is stuck at the remaining operation that returns first.
	first := time.Duration(never)
	for _, o := range operations {
		if !done[o.Output] {
			first = min(first, time.Duration(o.Return))
		}
	}
	for _, o := range operations {
		if !done[o.Output] && time.Duration(o.Call) <= first {
			lines = append(lines, fmt.Sprint("    stuck  ", o.Input.(step).effect, " ", o.Output))
		}
	}
	v.From = first - 5*time.Second
	v.To = first + time.Second
	v.Description = fmt.Sprintf("linearized %d of %d requests, ending with:\n%s",
		len(longest), len(operations), strings.Join(lines, "\n"))
}
