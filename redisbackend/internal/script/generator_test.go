package script

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/semserver/semserver/semaphore"
)

const (
	// step is how far the clock advances at a time. All deadlines fall between two steps, because Redis mode counts the
	// millisecond of a deadline as a part of the lease, and cluster mode does not.
	step = 100 * time.Millisecond

	// lastSeen stands for the token or the revision that a client has last seen. As a number, it matches none.
	lastSeen = 1 << 52
)

// generator draws the requests of TestAgreesWithClusterMode.
type generator struct {
	*rand.Rand
	// throttled adds priorities, pauses, rates and budgets. They make grants rare, so only every other seed has them.
	throttled bool
	// byClients makes it rare that an operator sets the capacity, after which CAPACITY has no effect.
	byClients bool
	// clockRuns is false for every fifth seed. No lease ends then, so the modes must agree in more details.
	clockRuns bool
	// beforeReset says that an operator has set the capacity, and will reset it. No request has a CAPACITY meanwhile, because
	// only cluster mode would remember that of a holder.
	beforeReset bool
}

func newGenerator(seed uint64) generator {
	return generator{Rand: rand.New(rand.NewPCG(seed, 0)), throttled: seed%2 == 1, byClients: seed%4 >= 2, clockRuns: seed%5 > 0}
}

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// oneIn returns true once in n calls.
func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g generator) capacity() int64 { return g.Int64N(6) }
func (g generator) holder() string  { return fmt.Sprint(g.IntN(7)) }
func (g generator) owner() string   { return pick(g, "", "", "p1", "p2") }

// expectation draws the token or the revision that a request names.
func (g generator) expectation() int64 { return pick[int64](g, 0, 0, lastSeen) }

func (g generator) lease() time.Duration {
	return pick(g, 0, 0, time.Millisecond, 150*time.Millisecond, 450*time.Millisecond, semaphore.Persist)
}

// duration draws a setting that is left out, switched off, or one of the given numbers of milliseconds.
func (g generator) duration(millis ...time.Duration) semaphore.OptionalDuration {
	if !g.oneIn(3) {
		return semaphore.OptionalDuration{}
	}
	return semaphore.Some(pick(g, append(millis, 0)...) * time.Millisecond)
}

// settings draws the settings for every request that accepts them.
func (g generator) settings() semaphore.Settings {
	s := semaphore.Settings{
		Lease:      g.duration(250, 650),
		MaxLease:   g.duration(1, 350, 750),
		MaxHold:    g.duration(1, 250, 550),
		Quarantine: g.duration(130, 330),

		// IDLE never passes here. Redis mode may notice the end of the last lease a second late, and then deletes later.
		Idle: g.duration(60_000, 90_000),
	}
	if s.MaxLease.Value > 0 && s.Lease.Value > s.MaxLease.Value {
		s.Lease = semaphore.OptionalDuration{} // the server rejects that before it reaches a backend
	}
	if g.oneIn(3) {
		s.MaxWaiters = semaphore.SomeInt(g.Int64N(5))
	}

	// Each bucket gains a token in a whole number of nanoseconds. The state machine would round other times up, and could
	// then report a delay that is a millisecond longer.
	if g.throttled {
		const ms = time.Millisecond
		var unset semaphore.OptionalRate
		off := semaphore.OptionalRate{Set: true}
		s.Rate = pick(g, unset, unset, off, semaphore.NewRate(8, 1013*ms, 0), semaphore.NewRate(4, 709*ms, 3))
		budget := semaphore.NewBudget(pick[int64](g, 20, 40), pick(g, 311*ms, 622*ms, 1117*ms), pick[int64](g, 0, 20, 30))
		s.Budget = pick(g, unset, off, budget, budget)
	}
	return s
}

// batch draws the requests of one call. Half of the acquires, releases and renewals are followed by the same request of
// another holder, because the library has a fast path for such a run.
func (g generator) batch() []any {
	var batch []any
	for range 1 + g.IntN(5) {
		for request := g.request(); request != nil; request = g.repeat(request) {
			batch = append(batch, request)
		}
	}
	return batch
}

// repeat returns the next request of a run, or nil if the run ends.
func (g generator) repeat(request semaphore.Request) semaphore.Request {
	if g.oneIn(2) {
		return nil
	}
	switch r := request.(type) {
	case semaphore.Acquire:
		r.Holder = g.holder()
		return r
	case semaphore.Release:
		r.Holder = g.holder()
		return r
	case semaphore.Renew:
		r.Holder = g.holder()
		return r
	default:
		return nil
	}
}

func (g generator) request() semaphore.Request {
	switch g.IntN(12) {
	case 0:
		if g.byClients && !g.oneIn(8) {
			return g.release()
		}
		return semaphore.Create{Key: "k", Capacity: g.capacity(), Settings: g.settings(), MinToken: g.Int64N(2), IfAbsent: g.oneIn(2)}
	case 1:
		capacity := semaphore.OptionalInt{Set: !g.byClients, Value: g.capacity()}
		r := semaphore.Resize{Key: "k", Capacity: capacity, Settings: g.settings(), IfRevision: g.expectation()}
		if r.IfRevision == 0 {
			r.Template = g.template()
		}
		return r
	case 2:
		return pick[semaphore.Request](g,
			semaphore.Delete{Key: "k", Force: g.oneIn(2)},
			semaphore.Cancel{Key: "k", Holder: g.holder(), Owner: g.owner()},
			g.pause())
	case 3:
		return semaphore.Inspect{Key: "k"}
	case 4:
		return pick[semaphore.Request](g,
			semaphore.Position{Key: "k", Holder: g.holder()},
			semaphore.Check{Key: "k", Holder: g.holder(), Token: pick[int64](g, 0, lastSeen, lastSeen)},
			semaphore.Holders{Key: "k", Count: 1 + g.IntN(3), WithSlots: g.oneIn(2)},
			semaphore.Waiters{Key: "k", Count: 1 + g.IntN(3)})
	case 5:
		return semaphore.Renew{Key: "k", Holder: g.holder(), Lease: g.lease(), Token: g.expectation()}
	case 6, 7:
		return g.release()
	default:
		return g.acquire()
	}
}

// template mostly returns nil.
func (g generator) template() *semaphore.Template {
	if g.byClients || !g.oneIn(4) {
		return nil
	}
	return &semaphore.Template{Capacity: pick(g, semaphore.OptionalInt{}, semaphore.SomeInt(g.capacity())), Settings: g.settings()}
}

func (g generator) pause() semaphore.Pause {
	if g.throttled && !g.oneIn(3) {
		r := semaphore.Pause{Key: "k", Duration: pick(g, step/2, 2*step)}
		if template := g.template(); template != nil && template.Capacity.Set {
			r.Template = template
		}
		return r
	}
	return semaphore.Pause{Key: "k", IfRevision: g.expectation()}
}

func (g generator) release() semaphore.Release {
	r := semaphore.Release{Key: "k", Holder: g.holder(), Owner: g.owner(), Token: g.expectation(), Force: g.oneIn(8)}
	if g.throttled && !g.oneIn(3) {
		r.Cost = semaphore.SomeInt(pick[int64](g, 0, 3, 25, 1000))
	}
	return r
}

func (g generator) acquire() semaphore.Acquire {
	r := semaphore.Acquire{
		Key:        "k",
		Holder:     g.holder(),
		Owner:      g.owner(),
		Label:      pick(g, "", "job"),
		Permits:    pick[int64](g, 1, 1, 1, 2),
		Lease:      g.lease(),
		Wait:       pick(g, 0, time.Hour),
		Create:     !g.oneIn(3),
		Capacity:   1 + g.Int64N(5),
		NewToken:   g.oneIn(6),
		MaxWaiters: pick[int64](g, 0, 0, 0, 1, 3),
		Template:   g.template(),
	}

	// If several leases end in one step, cluster mode serves the queue after each, and Redis mode after all. A waiter
	// without CAPACITY could notice that, because its capacity can fall when a holder leaves.
	if r.Wait > 0 && g.clockRuns {
		r.Create = true
	}
	if g.beforeReset {
		r.Create = false
	}
	if g.throttled {
		r.Priority = pick(g, 0, 0, step, 2*step, semaphore.MaxPriority)
		r.Cost = pick[int64](g, 0, 1, 5, 15, 30)
	}
	return r
}
