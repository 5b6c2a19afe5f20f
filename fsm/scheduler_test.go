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

// auditor checks the promises of limits and of fair sharing at each grant of the model. It knows nothing about turns.
type auditor struct {
	t       fataler
	unit    bool             // every request is for one permit, and weights do not change
	passed  map[string]int64 // grants to others while a group without permits could have gone
	weights map[string]int64
	// spent has what each bucket has handed out since it was last set.
	spent map[bucketName][]spending
}

type bucketName struct {
	budget, ofGroup bool
	group           string
}

// spending is a grant, or a refund if tokens is negative.
type spending struct{ at, tokens int64 }

// spend records a grant and checks the guarantee of a bucket: any period has at most amount + burst - 1 tokens, plus
// what the last grant takes beyond one token.
func (a *auditor) spend(name bucketName, limit semaphore.OptionalRate, tokens, now int64) {
	if !limit.Set {
		return
	}
	a.spent[name] = append(a.spent[name], spending{now, tokens})
	var sum int64
	for _, earlier := range slices.Backward(a.spent[name]) {
		if earlier.at <= now-us(limit.Period) {
			return
		}
		if sum += earlier.tokens; sum > limit.Amount+limit.Burst-1+tokens-1 {
			a.t.Fatalf("%+v of %+v has handed out %d tokens within a period: %v", name, limit, sum, a.spent[name])
		}
	}
}

func (a *auditor) beforeSettle(s *modelSem, g *modelGrant, cost, now int64) {
	refund := func(name bucketName, limit semaphore.OptionalRate) {
		if tokens := min(cost, limit.Amount) - min(g.cost, limit.Amount); tokens < 0 {
			a.spent[name] = append(a.spent[name], spending{now, tokens})
		}
	}
	refund(bucketName{budget: true}, s.set.Budget)
	refund(bucketName{true, true, g.group}, s.group(g.group).throttle.budget.limit)
}

func (a *auditor) beforeGrant(s *modelSem, g *modelGrant, permits, now int64) {
	group := g.group
	served, own := s.row(group), s.group(group).throttle
	paused := now < max(s.throttle.pausedUntil, own.pausedUntil)
	if served.Limit >= 0 && served.InUse+permits > served.Limit || int64(len(s.taken()))+permits > s.capacity || paused {
		a.t.Fatalf("%d permits for %+v break a limit or a pause", permits, served)
	}
	a.spend(bucketName{}, s.set.Rate, 1, now)
	a.spend(bucketName{budget: true}, s.set.Budget, g.cost, now)
	groupRate, groupBudget := s.buckets(s.group(group))
	a.spend(bucketName{false, true, group}, groupRate, 1, now)
	a.spend(bucketName{true, true, group}, groupBudget, g.cost, now)
	if s.paced() {
		clear(a.passed)
		return // shares of a scarce bucket are an aim, which the simulations check
	}

	var weights int64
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
	forget := func(name bucketName, changed bool) {
		if changed {
			delete(a.spent, name)
		}
	}
	switch q := q.(type) {
	case semaphore.Resize:
		forget(bucketName{}, q.Settings.Rate.Set && q.Settings.Rate != s.set.Rate)
		forget(bucketName{budget: true}, q.Settings.Budget.Set && q.Settings.Budget != s.set.Budget)
		for _, name := range groupNames {
			forget(bucketName{false, true, name}, q.Settings.GroupRate.Set)
			forget(bucketName{true, true, name}, q.Settings.GroupBudget.Set)
		}
	case semaphore.SetGroup:
		forget(bucketName{false, true, q.Group}, q.Reset || q.Rate.Set)
		forget(bucketName{true, true, q.Group}, q.Reset || q.Budget.Set)
	}
	for name := range a.passed {
		if len(s.queueOf(name)) == 0 {
			delete(a.passed, name)
		}
	}
}

func couldGo(s *modelSem) []semaphore.GroupRow {
	return slices.DeleteFunc(s.rows(), func(r semaphore.GroupRow) bool {
		return !s.eligible(s.group(r.Group))
	})
}

// busyRequest draws a request for one semaphore with long queues.
func (g *generator) busyRequest(s *modelSem, unit bool) semaphore.Request {
	n := g.n(0, 39)
	a := inGroup(groupNames[n%len(groupNames)], fmt.Sprint(n))
	switch d := g.intN(100); {
	case d < 30 && len(s.grants) > 0:
		return semaphore.Release{Key: "k", Holder: pick(g, s.grants...).holder, Cost: g.realCost()}
	case d < 32 && len(s.grants) > 0:
		granted := pick(g, s.grants...)
		return Revoke{Key: "k", Holder: granted.holder, Ticket: granted.ticket}
	case d < 38 && len(s.queue) > 0:
		w := pick(g, s.queue...)
		return CancelWait{Key: "k", Holder: w.holder, Ticket: w.ticket, KeepPosition: g.chance(70)}
	case d < 90:
		a.Lease, a.Wait, a.Priority, a.NewToken = ms(60), pick(g, time.Hour, ms(80), 0), g.priority(), g.chance(20)
		a.Cost = g.cost()
		if !unit {
			a.Permits = pick[int64](g, 1, 1, 2, 3)
		}
		return a
	case d < 93:
		settings := g.policy(semaphore.Settings{Quarantine: semaphore.Some(ms(10))})
		return semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(int64(g.n(0, 12))), Settings: settings}
	case d < 95:
		return g.pause("k")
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
		a := &auditor{t: rt, unit: g.chance(50), passed: map[string]int64{}, weights: map[string]int64{}, spent: map[bucketName][]spending{}}
		m := &model{limits: n.limits, beforeGrant: a.beforeGrant, beforeSettle: a.beforeSettle}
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
			if g.chance(2) {
				n.disconnect(now, n.process, testGrace)
				m.events = nil
				m.disconnect(n.process, testGrace)
				m.advance(now * 1000)
			}
			if g.chance(3) {
				n.s = mustReadSnapshot(rt, snapshotOf(rt, n.s))
			}
		}
	})
}

func TestGroupCannotSettleTheOthersIntoADebt(t *testing.T) {
	const (
		permits   = 200
		perMinute = 1_000_000
		perDay    = 50_000
	)
	n := newNode(t)
	n.at(0,
		semaphore.Create{Key: "k", Capacity: permits, Settings: semaphore.Settings{Budget: semaphore.NewBudget(perMinute, time.Minute, 0)}},
		semaphore.SetGroup{Key: "k", Group: "trial", Budget: semaphore.NewBudget(perDay, 24*time.Hour, perDay)})
	for i := range permits {
		n.at(0, inGroup("trial", fmt.Sprint(i)))
	}
	for i := range permits {
		wantNumber(t, n.at(0, semaphore.Release{Key: "k", Holder: fmt.Sprint(i), Cost: semaphore.SomeInt(perMinute)}), 1)
	}

	// The semaphore was charged the group's burst and one day of debt. Half of that was within its own burst.
	if got := n.info(0, "k").NextStart.Round(time.Second); got != 3*time.Second {
		t.Errorf("the others wait for %v, want 3s", got)
	}
	groups := n.one(n.at(0, semaphore.Groups{Key: "k", Count: 9})).(*semaphore.GroupPage)
	if got, want := groups.Rows[len(groups.Rows)-1].BudgetAvailable, int64(perDay-permits*perDay); got != want {
		t.Errorf("the group has %d tokens, want %d", got, want)
	}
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
