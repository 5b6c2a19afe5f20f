package check

import (
	"slices"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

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
