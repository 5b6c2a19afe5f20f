package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

func inGroup(group, holder string) semaphore.Acquire {
	return semaphore.Acquire{Key: "k", Holder: holder, Group: group, Permits: 1, Lease: time.Hour, Wait: time.Hour}
}

// auditor checks the promises of fair sharing at each grant of the model. It knows nothing about turns.
type auditor struct {
	t       fataler
	unit    bool             // every request is for one permit, and weights do not change
	passed  map[string]int64 // grants to others while a group without permits could have gone
	weights map[string]int64
	starts  []modelStart // since the rate was last set
}

func (a *auditor) beforeGrant(s *modelSem, group string, permits, now int64) {
	served := s.row(group)
	if served.Limit >= 0 && served.InUse+permits > served.Limit || int64(len(s.taken()))+permits > s.capacity || now < s.pausedUntil {
		a.t.Fatalf("%d permits for %+v break a limit or a pause", permits, served)
	}
	a.starts = append(a.starts, modelStart{at: now, permits: permits})
	var started, weights int64
	for _, st := range a.starts {
		if st.at > now-us(s.set.Rate.Period) {
			started += st.permits
		}
	}
	if started > s.set.Rate.Amount {
		a.t.Fatalf("%d permits started within %+v", started, s.set.Rate)
	}
	for _, weight := range a.weights {
		weights += weight
	}
	delete(a.passed, group)
	for _, row := range couldGo(s) {
		if row.InUse/row.Weight < served.InUse/served.Weight {
			a.t.Fatalf("%+v was served before %+v", served, row)
		}
		if a.unit && row.InUse == 0 && row.Group != group {
			if a.passed[row.Group]++; a.passed[row.Group] > weights-row.Weight {
				a.t.Fatalf("%+v was passed %d times; weights %v", row, a.passed[row.Group], a.weights)
			}
		}
	}
}

func (a *auditor) beforeRequest(s *modelSem, q semaphore.Request) {
	if r, ok := q.(semaphore.Resize); ok && r.Settings.Rate.Set {
		a.starts = nil
	}
	for name := range a.passed {
		if len(s.queueOf(name)) == 0 {
			delete(a.passed, name)
		}
	}
}

func couldGo(s *modelSem) []semaphore.GroupRow {
	return slices.DeleteFunc(s.rows(), func(r semaphore.GroupRow) bool {
		return r.Waiters == 0 || r.Limit >= 0 && r.InUse+s.queueOf(r.Group)[0].permits > r.Limit
	})
}

// busyRequest draws a request for one semaphore with long queues.
func (g *generator) busyRequest(s *modelSem, unit bool) semaphore.Request {
	n := g.n(0, 39)
	a := inGroup(groupNames[n%len(groupNames)], fmt.Sprint(n))
	switch d := g.intN(100); {
	case d < 30 && len(s.grants) > 0:
		return release(pick(g, s.grants...).holder)
	case d < 38 && len(s.queue) > 0:
		w := pick(g, s.queue...)
		return CancelWait{Key: "k", Holder: w.holder, Ticket: w.ticket, KeepPosition: g.chance(70)}
	case d < 90:
		a.Lease, a.Wait, a.Priority, a.NewToken = ms(60), pick(g, time.Hour, ms(80), 0), g.priority(), g.chance(20)
		if !unit {
			a.Permits = pick[int64](g, 1, 1, 2, 3)
		}
		return a
	case d < 93:
		settings := g.policy(semaphore.Settings{Quarantine: semaphore.Some(ms(10))})
		return semaphore.Resize{Key: "k", Capacity: int64(g.n(0, 12)), Settings: settings}
	case d < 95:
		return semaphore.Pause{Key: "k", Duration: pick(g, 0, ms(20))}
	}
	q := g.setGroup("k")
	if unit {
		q.Reset, q.Weight = false, semaphore.OptionalInt{}
	}
	return q
}

// TestSharesAreFair audits every grant of the model, and requires the same grants from State.
func TestSharesAreFair(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g, n := newGenerator(NewestVersion, rapidIntN(rt)), newNode(t)
		n.limits.MaxWaiters = 24
		a := &auditor{t: rt, unit: g.chance(50), passed: map[string]int64{}, weights: map[string]int64{}}
		m := &model{limits: n.limits, beforeGrant: a.beforeGrant}
		var now int64
		do := func(q semaphore.Request) {
			got := n.at(now, q)[0]
			m.events = nil
			m.advance(now * 1000)
			a.beforeRequest(m.sem("k"), q)
			if want := m.do(n.last, q); !sameReply(got, want) || !sameEvents(n.events, m.events) {
				rt.Fatalf("%#v: got %s and %v, want %s and %v", q, show(got), n.events, show(want), m.events)
			}
		}
		do(semaphore.Create{Key: "k", Capacity: int64(g.n(1, 8))})
		for _, name := range groupNames {
			if a.weights[name] = pick[int64](g, 1, 1, 2, 3); a.weights[name] > 1 {
				do(semaphore.SetGroup{Key: "k", Group: name, Weight: semaphore.SomeInt(a.weights[name])})
			}
		}
		for range 300 {
			now += int64(g.n(0, 4))
			do(g.busyRequest(m.sem("k"), a.unit))
			do(pick[semaphore.Request](g, semaphore.Inspect{Key: "k"}, semaphore.Groups{Key: "k", Count: 100},
				semaphore.Position{Key: "k", Holder: fmt.Sprint(g.n(0, 39))}))
			if g.chance(3) {
				n.s = restored(rt, snapshotOf(rt, n.s))
			}
		}
	})
}

// simulateFlood runs 1,000 groups at 80 % load beside one that always has backlog waiters, in simulated time.
// Arrivals and job lengths are exponential. It returns the sorted waits of the 1,000.
func simulateFlood(t *testing.T, backlog int) (waits []time.Duration) {
	const capacity, meanJob = 100, float64(time.Second)
	s, limits, random := New(), semaphore.DefaultLimits(), rand.New(rand.NewPCG(1, 2))
	limits.MaxWaiters = 25_000 // one group can have half
	var now, nextArrival Time
	arrived, jobs := map[string]Time{}, 0
	job := func(group string) semaphore.Acquire {
		jobs++
		a := inGroup(group, fmt.Sprint(jobs))
		a.Lease = time.Duration(random.ExpFloat64()*meanJob) + 1 // the job ends with its lease
		return a
	}
	pending := []semaphore.Request{semaphore.Create{Key: "k", Capacity: capacity}}
	for range backlog {
		pending = append(pending, job("flood"))
	}
	record := func(r semaphore.Reply) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		if g, ok := r.Value.(*semaphore.Grant); ok {
			if since, other := arrived[g.Holder]; other {
				waits = append(waits, duration(now.sub(since)))
			} else {
				pending = append(pending, job("flood"))
			}
		}
	}
	for len(waits) < 30_000 {
		if deadline, _ := s.NextDeadline(); len(pending) == 0 {
			now = min(deadline, nextArrival)
		}
		if now == nextArrival {
			a := job(fmt.Sprint(random.IntN(1000)))
			pending, arrived[a.Holder] = append(pending, a), now
			nextArrival = now.add(micros(time.Duration(random.ExpFloat64() * meanJob / (0.8 * capacity))))
		}
		e := NewEntry(NewestVersion, testTerm)
		e.Add(batchOf(1, 1, limits, pending...))
		result := mustApply(t, rewind(s), e.Seal(now, 0), wantAll)
		pending = nil
		for _, r := range result.Batches[0].Replies {
			record(r)
		}
		for _, event := range result.Events {
			record(event.Reply)
		}
	}
	slices.Sort(waits)
	return waits
}

func TestFloodOfOneGroupDoesNotDelayTheOthers(t *testing.T) {
	calm, flooded := simulateFlood(t, 10), simulateFlood(t, 10_000)
	for percentile, factor := range map[int]float64{50: 1.2, 99: 1.5} {
		before, after := calm[len(calm)*percentile/100], flooded[len(flooded)*percentile/100]
		t.Logf("p%d: %v with 10 waiters, %v with 10,000", percentile, before, after)
		if float64(after) > factor*float64(before) {
			t.Errorf("p%d grew by more than a factor of %v", percentile, factor)
		}
	}
}

func TestInteractiveGroupIsServedBeforeABatch(t *testing.T) {
	n := newNode(t)
	n.limits.MaxWaiters = 25_000
	requests := []semaphore.Request{semaphore.Create{Key: "k", Capacity: 10}}
	for i := range 10_010 {
		requests = append(requests, inGroup("batch", fmt.Sprint("b", i)))
	}
	for i := range 6 {
		requests = append(requests, inGroup("interactive", fmt.Sprint("i", i)))
	}
	n.at(0, requests...)
	for _, step := range [][2]string{
		{"b0", "i0"}, {"b1", "i1"}, {"b2", "i2"}, {"b3", "i3"}, {"b4", "i4"}, // until both hold five
		{"b5", "b10"}, {"i0", "i5"},
		{"i1", "b11"}, {"i2", "b12"}, // the batch uses the rest
	} {
		if n.at(0, release(step[0])); !slices.Equal(n.granted(), step[1:]) {
			t.Fatalf("the permit of %s went to %v, want %s", step[0], n.granted(), step[1])
		}
	}
}

func TestUnusedGroupsAreForgotten(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, inGroup("holds", "a"), inGroup("hangs up", "b"))
	n.at(0, CancelWait{Key: "k", Holder: "b", Ticket: n.last, KeepPosition: true}, release("a"),
		semaphore.SetGroup{Key: "k", Group: "override", Weight: semaphore.SomeInt(2)})
	n.at(semaphore.HangUpGrace.Milliseconds())
	if sc := n.s.byName.get("k").rec.scheduler; sc.byName.len() != 1 || sc.groups.Len() != 1 || sc.byName.get("override") == nil {
		t.Errorf("got groups %v, want only the one with an override", sc.byName)
	}
}

// The model's rates are too low to reach maxRetryExcess.
func TestRetryTimeOfALargeRequestIsALowerBound(t *testing.T) {
	const rate = 3 * maxRetryExcess
	n := newNode(t)
	settings := semaphore.Settings{Rate: semaphore.NewRate(rate, ms(1000), 0)}
	n.at(0, semaphore.Create{Key: "k", Capacity: 2 * rate, Settings: settings})
	for i := range int64(rate) {
		n.grant(n.at(i+1, acquire(fmt.Sprint(i), 1, 0, 0)))
	}

	for permits, lastToLeave := range map[int64]int64{1: 1, maxRetryExcess: maxRetryExcess, rate: maxRetryExcess} {
		got := n.at(1000, acquire("late", permits, 0, 0))[0].RetryAfter
		if want := ms(lastToLeave); got != want {
			t.Errorf("%d permits: got %v, want %v", permits, got, want)
		}
	}
}
