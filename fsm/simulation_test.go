package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// simulation runs clients against the semaphore "k" in simulated time. Like a leader, it ticks at most every 5 ms, and
// its timers are late.
type simulation struct {
	t         *testing.T
	state     *State
	now       time.Duration
	lastEntry time.Duration
	agenda    btree.Map[time.Duration, []func()]
	batch     []semaphore.Request // for the next entry
	waiting   map[string]call     // by holder
	calls     int
	grants    []call // in the order of time
	maxGroups int    // the most groups that the state has held
}

// workload describes the calls of a client.
type workload struct {
	group    string
	estimate int64
	cost     semaphore.OptionalInt // stated at the release
	hold     time.Duration
	rest     time.Duration // between a release and the next call
	until    time.Duration // if set, no call follows a release after this time
	once     bool
	rename   bool // each call is in a new group
}

type call struct {
	workload
	asked, granted time.Duration
}

const (
	simulatedTick     = 5 * time.Millisecond
	simulatedLateness = time.Millisecond
	simulatedNetwork  = 200 * time.Microsecond
)

func newSimulation(t *testing.T, capacity int64, settings semaphore.Settings, setup ...semaphore.Request) *simulation {
	sim := &simulation{t: t, state: New(), waiting: map[string]call{}}
	applyAll(t, sim.state, 0, semaphore.Create{Key: "k", Capacity: capacity, Settings: settings})
	applyAll(t, sim.state, 0, setup...)
	return sim
}

func (sim *simulation) at(when time.Duration, action func()) {
	others, _ := sim.agenda.Get(when)
	sim.agenda.Set(when, append(others, action))
}

// start adds workers that acquire, hold, release and repeat.
func (sim *simulation) start(when time.Duration, workers int, w workload) {
	for range workers {
		sim.at(when, func() {
			sim.calls++
			request := inGroup(w.group, fmt.Sprint(sim.calls))
			request.Cost = w.estimate
			if w.rename {
				request.Group += request.Holder
			}
			sim.waiting[request.Holder] = call{workload: w, asked: sim.now}
			sim.batch = append(sim.batch, request)
		})
	}
}

func (sim *simulation) run(until time.Duration) {
	for {
		next := until
		if when, _, found := sim.agenda.Min(); found {
			next = min(next, when)
		}
		if deadline, found := sim.state.NextDeadline(); found {
			next = min(next, max(duration(int64(deadline))+simulatedLateness, sim.lastEntry+simulatedTick))
		}
		if next >= until {
			break
		}
		sim.now = next
		actions, _ := sim.agenda.Delete(next)
		for _, action := range actions {
			action()
		}
		sim.applyEntry()
	}
	sim.now = until
	if err := sim.state.check(); err != nil {
		sim.t.Fatal(err)
	}
}

func (sim *simulation) applyEntry() {
	result := mustApply(sim.t, rewind(sim.state), entryOf(Time(micros(sim.now)), sim.batch...), wantAll)
	sim.batch = nil
	sim.lastEntry = sim.now
	if sc := sim.state.byName.get("k").rec.scheduler; sc != nil {
		sim.maxGroups = max(sim.maxGroups, sc.groups.Len())
	}
	for _, reply := range result.Batches[0].Replies {
		sim.deliver(reply)
	}
	for _, event := range result.Events {
		sim.deliver(event.Reply)
	}
}

func (sim *simulation) deliver(reply semaphore.Reply) {
	if reply.Err != nil {
		sim.t.Fatal(reply.Err)
	}
	g, isGrant := reply.Value.(*semaphore.Grant)
	if !isGrant {
		return
	}
	c := sim.waiting[g.Holder]
	delete(sim.waiting, g.Holder)
	c.granted = sim.now
	sim.grants = append(sim.grants, c)

	done := sim.now + simulatedNetwork + c.hold
	sim.at(done, func() { sim.batch = append(sim.batch, semaphore.Release{Key: "k", Holder: g.Holder, Cost: c.cost}) })
	if !c.once && (c.until == 0 || done < c.until) {
		sim.start(done+simulatedNetwork+c.rest, 1, c.workload)
	}
}

func (sim *simulation) count(group string) (grants int) {
	for _, c := range sim.grants {
		if c.group == group {
			grants++
		}
	}
	return grants
}

// peak returns the most grants in any window of this length.
func (sim *simulation) peak(window time.Duration) (most int) {
	first := 0
	for i, c := range sim.grants {
		for sim.grants[first].granted <= c.granted-window {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// waitsExcept returns the sorted waits of all groups but one, in milliseconds. It includes the calls that still wait.
func (sim *simulation) waitsExcept(group string) (waits []int) {
	calls := slices.Clone(sim.grants)
	for _, c := range sim.waiting {
		c.granted = sim.now
		calls = append(calls, c)
	}
	for _, c := range calls {
		if c.group != group {
			waits = append(waits, int((c.granted - c.asked).Milliseconds()))
		}
	}
	slices.Sort(waits)
	return waits
}

func (sim *simulation) want(what string, got, low, high int) {
	sim.t.Helper()
	sim.t.Logf("%s: %d", what, got)
	if got < low || got > high {
		sim.t.Errorf("%s: got %d, want %d to %d", what, got, low, high)
	}
}

func withRate(amount int64, period time.Duration) semaphore.Settings {
	return semaphore.Settings{Rate: semaphore.NewRate(amount, period, 0)}
}

func withBudget(amount int64, period time.Duration) semaphore.Settings {
	return semaphore.Settings{Budget: semaphore.NewBudget(amount, period, 0)}
}

func TestSimulatedRateIsEven(t *testing.T) {
	sim := newSimulation(t, 1000, withRate(100, time.Second))
	sim.start(0, 50, workload{hold: ms(5)})
	sim.run(10 * time.Second)
	sim.want("grants", len(sim.grants), 940, 1000)
	sim.want("most in a second", sim.peak(time.Second), 0, 100)
	sim.want("most in 100 ms", sim.peak(ms(100)), 0, 11)
}

func TestSimulatedRateIsReachedWithLateTicks(t *testing.T) {
	sim := newSimulation(t, 10_000, withRate(1000, time.Second))
	sim.start(0, 5000, workload{hold: time.Minute})
	sim.run(3 * time.Second)
	sim.want("grants", len(sim.grants), 2900, 3000)
	sim.want("most in a second", sim.peak(time.Second), 0, 1000)
}

func TestSimulatedQueueIsSpreadOverTheMinute(t *testing.T) {
	sim := newSimulation(t, 1000, withRate(950, time.Minute))
	sim.start(0, 300, workload{once: true})
	sim.run(20 * time.Second)
	sim.want("grants", len(sim.grants), 300, 300)
	sim.want("most in a second", sim.peak(time.Second), 0, 16)
}

func TestSimulatedQuietTenantBesideABatch(t *testing.T) {
	settings := withRate(950, time.Minute)
	settings.GroupLimit = semaphore.SomeInt(10)
	sim := newSimulation(t, 100, settings)
	sim.start(0, 20, workload{group: "batch", hold: ms(150)})
	sim.start(20*time.Second, 1, workload{group: "quiet", hold: ms(20), rest: ms(500)})
	sim.run(time.Minute)
	sim.want("longest wait in ms", slices.Max(sim.waitsExcept("batch")), 0, 250)
}

func TestSimulatedBudgetIsSharedByCost(t *testing.T) {
	// With one worker, the group leaves after each grant. It must not gain by that.
	for _, workers := range []int{8, 1} {
		sim := newSimulation(t, 1000, withBudget(100, time.Second))
		sim.start(0, workers, workload{group: "large", estimate: 40, hold: ms(20)})
		sim.start(0, 8, workload{group: "small", estimate: 1, hold: ms(20)})
		sim.run(20 * time.Second)
		sim.want("tokens of large", 40*sim.count("large"), 900, 1100)
		sim.want("tokens of small", sim.count("small"), 900, 1100)
	}
}

func TestSimulatedRateIsSharedByWeightAndNotByDuration(t *testing.T) {
	for weight, want := range map[int64][2]int{1: {100, 99}, 3: {149, 50}} {
		weigh := semaphore.SetGroup{Key: "k", Group: "streams", Weight: semaphore.SomeInt(weight)}
		sim := newSimulation(t, 1000, withRate(20, time.Second), weigh)
		sim.start(0, 60, workload{group: "streams", hold: 3 * time.Second})
		sim.start(0, 8, workload{group: "short", hold: ms(20)})
		sim.run(10 * time.Second)
		sim.want(fmt.Sprint("streams with weight ", weight), sim.count("streams"), want[0]-8, want[0]+8)
		sim.want("short calls", sim.count("short"), want[1]-8, want[1]+8)
	}
}

func TestSimulatedRefundsAreUsed(t *testing.T) {
	for cost, want := range map[semaphore.OptionalInt][2]int{semaphore.SomeInt(100): {930, 1010}, {}: {310, 340}} {
		sim := newSimulation(t, 1000, withBudget(10_000, time.Second))
		sim.start(0, 50, workload{estimate: 300, cost: cost, hold: ms(200)})
		sim.run(10 * time.Second)
		sim.want(fmt.Sprint("grants, settled ", cost.Set), len(sim.grants), want[0], want[1])
	}
}

func TestSimulatedEstimatesDoNotDecideShares(t *testing.T) {
	sim := newSimulation(t, 1000, withBudget(10_000, time.Second))
	for group, estimate := range map[string]int64{"high": 300, "low": 10} {
		sim.start(time.Duration(estimate)*time.Microsecond, 30,
			workload{group: group, estimate: estimate, cost: semaphore.SomeInt(100), hold: ms(100)})
	}
	sim.run(20 * time.Second)
	sim.want("percent for the high estimates", 100*sim.count("high")/len(sim.grants), 47, 53)
}

func TestSimulatedTenantsBesideAFlood(t *testing.T) {
	const length, meanGap = 5 * time.Minute, float64(time.Minute) / (0.8 * 950)
	random := rand.New(rand.NewPCG(1, 2))
	sim := newSimulation(t, 100, withRate(950, time.Minute))
	sim.start(0, 200, workload{group: "flood", hold: time.Second})
	for when := time.Duration(0); when < length; when += time.Duration(random.ExpFloat64() * meanGap) {
		sim.start(when, 1, workload{group: fmt.Sprint(random.IntN(1000)), hold: time.Second, once: true})
	}
	sim.run(length)
	waits := sim.waitsExcept("flood")
	sim.want("median wait in ms", waits[len(waits)/2], 0, 200)
	sim.want("longest wait in ms", slices.Max(waits), 0, 30_000)
}

// The rate is scarce here, and so are the permits. By virtual time alone, long calls would hold nearly all of them.
func TestSimulatedLongCallsLeavePermitsForShortOnes(t *testing.T) {
	sim := newSimulation(t, 20, semaphore.Settings{Rate: semaphore.NewRate(20, time.Second, 100)})
	sim.start(0, 30, workload{group: "long", hold: 10 * time.Second})
	sim.start(0, 30, workload{group: "short", hold: ms(100)})
	sim.run(time.Minute)
	sim.want("permits that long calls hold", sim.count("long")/6, 7, 12)
	sim.want("short calls", sim.count("short"), 950, 1300)
}

// startRandomLoad adds groups with long and short calls, and with exact and wrong estimates of up to 3,000.
func (sim *simulation) startRandomLoad(random *rand.Rand) {
	upTo := func(limit time.Duration) time.Duration { return duration(random.Int64N(micros(limit))) }
	for i := range 3 + random.IntN(8) {
		cost := 1 + random.Int64N(1000)
		estimates := []int64{1, cost, 3 * cost}
		sim.start(upTo(time.Second), 1+random.IntN(8), workload{
			group:    fmt.Sprint(i, "-"),
			estimate: estimates[random.IntN(len(estimates))],
			cost:     semaphore.SomeInt(cost),
			hold:     ms(100) + upTo(time.Second),
			rest:     upTo(ms(200)),
			rename:   random.IntN(4) == 0,
		})
	}
}

func TestSimulatedUnreachedBucketChangesNothing(t *testing.T) {
	type settings = semaphore.Settings
	var (
		scarceRate   = semaphore.NewRate(10, time.Second, 0)
		scarceBudget = semaphore.NewBudget(5000, time.Second, 0)
		// A fast bucket is nearly always full. A deep one never is, and refills more slowly than a scarce one.
		fastRate   = semaphore.NewRate(1000, time.Second, 100)
		fastBudget = semaphore.NewBudget(10_000_000, time.Second, 0)
		deepRate   = semaphore.NewRate(5, time.Second, 10_000)
		deepBudget = semaphore.NewBudget(3000, time.Second, 10_000_000)
	)
	cases := map[string]struct{ without, with settings }{
		"rate":                        {with: settings{Rate: deepRate}},
		"budget":                      {with: settings{Budget: deepBudget}},
		"both":                        {with: settings{Rate: fastRate, Budget: fastBudget}},
		"budget beside a scarce rate": {settings{Rate: scarceRate}, settings{Rate: scarceRate, Budget: deepBudget}},
		"rate beside a scarce budget": {settings{Budget: scarceBudget}, settings{Rate: deepRate, Budget: scarceBudget}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(20) {
				grants := func(limits settings) []call {
					random := rand.New(rand.NewPCG(seed, 0))
					sim := newSimulation(t, 1+random.Int64N(20), limits)
					sim.startRandomLoad(random)
					sim.run(10 * time.Second)
					return sim.grants
				}
				if !slices.Equal(grants(c.with), grants(c.without)) {
					t.Errorf("seed %d: the grants differ", seed)
				}
			}
		})
	}
}

// backlogBesideCustomers has 40 customers with one call at a time, and the group "batch" with two. Their 20 permits allow
// 1,200,000 tokens a minute.
func backlogBesideCustomers(t *testing.T, settings semaphore.Settings, estimate int64, rename bool) *simulation {
	sim := newSimulation(t, 20, settings)
	w := workload{group: "batch", estimate: estimate, cost: semaphore.SomeInt(4000), hold: 4 * time.Second}
	sim.start(0, 2, w)

	w.rename = rename
	for i := range 40 {
		w.group = fmt.Sprint(i, "-")
		sim.start(time.Duration(i)*ms(200), 1, w)
	}
	return sim
}

func TestSimulatedBacklogUnderAnUnreachedBudget(t *testing.T) {
	for _, estimate := range []int64{1, 4000} {
		for _, rename := range []bool{false, true} {
			sim := backlogBesideCustomers(t, withBudget(1_800_000, time.Minute), estimate, rename)
			sim.run(90 * time.Second)
			sim.want(fmt.Sprintf("grants of batch, estimate %d, one-time groups %t", estimate, rename), sim.count("batch"), 11, 14)
		}
	}
}

// This fails for low estimates unless a settlement advances the ranking's virtual time.
func TestSimulatedBacklogUnderAScarceBudget(t *testing.T) {
	for _, estimate := range []int64{1, 4000, 12_000} {
		sim := backlogBesideCustomers(t, withBudget(1_152_000, time.Minute), estimate, true)
		sim.run(10 * time.Minute)
		equal := len(sim.grants) / 41
		sim.want(fmt.Sprint("grants of batch, estimate ", estimate), sim.count("batch"), equal/2, 2*equal)
	}
}

// With low estimates, calls start in waves. The budget fills during each wave, and is scarce after it.
func TestSimulatedWaitersKeepTheirTurnWhenABucketBecomesScarce(t *testing.T) {
	sim := newSimulation(t, 20, withBudget(600_000, time.Minute))
	w := workload{group: "batch", estimate: 1, cost: semaphore.SomeInt(4000), hold: 4 * time.Second}
	sim.start(0, 3, w)
	for i := range 40 {
		w.group = fmt.Sprint(i)
		sim.start(0, 1, w)
	}
	sim.run(10 * time.Minute)
	equal := len(sim.grants) / 41
	sim.want("grants of batch", sim.count("batch"), equal/2, 2*equal)
}

func TestSimulatedLimitsTakeTurns(t *testing.T) {
	const length = 30 * time.Second
	phases := []struct {
		limit   string
		a, b    workload
		percent int // of the grants, for a
	}{
		{"rate", workload{estimate: 40, hold: ms(200)}, workload{estimate: 10, hold: ms(20)}, 50},
		{"budget", workload{estimate: 1200, hold: ms(20)}, workload{estimate: 400, hold: ms(200)}, 25},
		{"capacity", workload{estimate: 40, hold: ms(600)}, workload{estimate: 10, hold: ms(1800)}, 75},
	}
	settings := withRate(50, time.Second)
	settings.Budget = semaphore.NewBudget(10_000, time.Second, 0)
	sim := newSimulation(t, 30, settings)

	for _, i := range []int{0, 1, 2, 0, 2, 1, 0} { // each follows each
		phase := phases[i]
		phase.a.group = "a"
		phase.b.group = "b"
		end := sim.now + length
		for _, w := range []workload{phase.a, phase.b} {
			w.until = end
			sim.start(sim.now, 20, w)
		}

		sim.run(sim.now + 5*time.Second) // until the calls of the previous phase have ended
		sim.grants = nil
		sim.run(end)
		sim.want("percent for a, limited by the "+phase.limit, 100*sim.count("a")/len(sim.grants), phase.percent-5, phase.percent+5)
	}
}

// acme's first call leaves a debt of 7 s, and globex's 40 calls take 1.3 s. acme's second call would add 10 s.
func TestSimulatedGrantThatExhaustsTheBudgetIsCharged(t *testing.T) {
	sim := newSimulation(t, 100, withBudget(1_800_000, time.Minute))
	sim.start(0, 2, workload{group: "acme", estimate: 300_000, hold: time.Second, once: true})
	sim.start(ms(1), 40, workload{group: "globex", estimate: 1000, hold: time.Second, once: true})
	sim.run(time.Minute)
	sim.want("longest wait in ms", slices.Max(sim.waitsExcept("acme")), 8200, 8300)
}

// The first call is granted before the budget is scarce, so its estimate is not in the group's virtual time. The second
// exhausts the budget, in the same log entry or in a later one.
func TestSimulatedRefundOfAnEarlierGrantGivesNoCredit(t *testing.T) {
	for _, second := range []time.Duration{0, ms(1)} {
		sim := newSimulation(t, 1000, semaphore.Settings{Budget: semaphore.NewBudget(60_000, time.Minute, 60_000)})
		sim.start(0, 1, workload{group: "flood", estimate: 59_000, cost: semaphore.SomeInt(100), hold: time.Second, once: true})
		sim.start(second, 1, workload{group: "large", estimate: 50_000, hold: time.Second, once: true})
		sim.start(ms(2), 400, workload{group: "flood", estimate: 100, hold: ms(100)})
		sim.start(ms(2), 1, workload{group: "quiet", estimate: 100, hold: ms(100)})
		sim.run(time.Minute)
		sim.want("longest wait in ms", slices.Max(sim.waitsExcept("flood")), 0, 1000)
	}
}

func TestSimulatedRefundOfTheExhaustingGrantUndoesItsCharge(t *testing.T) {
	sim := newSimulation(t, 1000, withBudget(60_000, time.Minute))
	sim.start(0, 1, workload{group: "a", estimate: 60_000, cost: semaphore.SomeInt(100), hold: time.Second, once: true})
	for _, group := range []string{"b", "a"} {
		sim.start(ms(1), 40, workload{group: group, estimate: 100, hold: ms(100)})
	}
	sim.run(20 * time.Second)
	sim.want("percent for a", 100*sim.count("a")/len(sim.grants), 47, 53)
}

// This fails if every grant advances the ranking's virtual time. Refunds then leave the flood far behind it.
func TestSimulatedRefundsGiveAFloodNoCredit(t *testing.T) {
	sim := newSimulation(t, 1000, withBudget(10_000, time.Second))
	sim.start(0, 50, workload{group: "flood", estimate: 1000, cost: semaphore.SomeInt(100), hold: ms(50)})
	sim.start(30*time.Second, 1, workload{group: "quiet", estimate: 100, rest: time.Second})
	sim.run(45 * time.Second)
	sim.want("longest wait in ms", slices.Max(sim.waitsExcept("flood")), 0, 1000)
}

// This fails if the ranking's virtual time only follows that of the groups. It then stands still.
func TestSimulatedOneTimeGroupsStarveNobody(t *testing.T) {
	const length = time.Minute
	sim := newSimulation(t, 1000, withRate(20, time.Second))
	sim.start(0, 4, workload{group: "regular"})
	for when := time.Duration(0); when < length; when += ms(50) {
		sim.start(when, 1, workload{group: fmt.Sprint(when), once: true})
	}
	sim.run(length)
	sim.want("grants of the regular group", sim.count("regular"), 10, 600)
	sim.want("most groups in the state", sim.maxGroups, 0, 300)
}

func TestSimulatedLeadEndsWhenTheRateIsRaised(t *testing.T) {
	sim := newSimulation(t, 1000, withRate(1, time.Minute))
	sim.start(0, 4, workload{group: "early"})
	sim.start(61*time.Second, 4, workload{group: "late"})
	sim.at(62*time.Second, func() {
		sim.batch = append(sim.batch, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(1000), Settings: withRate(20, time.Second)})
	})
	sim.run(72 * time.Second)
	sim.want("grants of the group that was a minute ahead", sim.count("early"), 95, 105)
}
