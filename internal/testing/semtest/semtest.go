package semtest

import (
	"runtime/pprof"
	"slices"
	"testing"

	"github.com/semserver/semserver/semaphore"
)

// Limits returns the limits that the contract tests expect: the defaults, but with a queue that is quick to fill.
func Limits() semaphore.Limits {
	limits := semaphore.DefaultLimits()
	limits.MaxWaiters = 10_000
	return limits
}

// Run runs the contract tests. It calls open once, which must return a backend with these [Limits]
// and close it with t.Cleanup.
func Run(t *testing.T, open func(t *testing.T) semaphore.Backend) {
	RunWithin(t, Bounds{Capacity: semaphore.MaxCapacity, Permits: semaphore.MaxCapacity}, open)
}

// RunWithin is like Run for a backend with lower bounds than the protocol's.
func RunWithin(t *testing.T, bounds Bounds, open func(t *testing.T) semaphore.Backend) {
	// Goroutines inherit labels, so this one marks those of the backend and of the cases. See countGoroutines.
	pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("contract", t.Name())))

	backend := open(t)
	newSem := func(t *testing.T) *sem {
		return &sem{T: t, backend: backend, bounds: bounds, key: t.Name()} // a name that no other case uses
	}
	// Detach may end all waits of a node, so these cases run before the parallel ones.
	for _, c := range slices.Concat(serialCases(), detachCases()) {
		t.Run(c.name, func(t *testing.T) { c.run(newSem(t)) })
	}

	for _, c := range parallelCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(newSem(t))
		})
	}
}

func parallelCases() []testCase {
	return slices.Concat(
		batchCases(), inspectCases(), capacityCases(), createCases(), fencingCases(), leaseCases(), settingsCases(),
		waitCases(), fairnessCases(), concurrencyCases(), idempotencyCases(), revokeCases(),
		clientCapacityCases(), templateCases(), hangUpCases(), ownerCases(), rateCases(), revisionCases(), oldGrantCases(),
	)
}

// Bounds are the largest values that a backend supports.
type Bounds struct {
	Capacity int64 // the largest capacity of a semaphore
	Permits  int64 // the most permits in one grant
}
