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
	once     bool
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
	sim.maxGroups = max(sim.maxGroups, sim.state.byName.get("k").rec.scheduler.groups.Len())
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
	if !c.once {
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

// If the rate is not the limit, groups must share the permits. By virtual time alone, long calls would hold nearly all.
func TestSimulatedCapacityIsSharedUnderARate(t *testing.T) {
	sim := newSimulation(t, 10, withRate(1000, time.Second))
	sim.start(0, 30, workload{group: "long", hold: 3 * time.Second})
	sim.start(0, 30, workload{group: "short", hold: ms(100)})
	sim.run(30 * time.Second)
	sim.want("tenths of a permit that long calls hold", sim.count("long"), 40, 60)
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
	sim := newSimulation(t, 1000, withRate(1, 24*time.Hour))
	sim.start(0, 4, workload{group: "early"})
	sim.start(time.Second, 4, workload{group: "late"})
	sim.at(2*time.Second, func() {
		sim.batch = append(sim.batch, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(1000), Settings: withRate(20, time.Second)})
	})
	sim.run(12 * time.Second)
	sim.want("grants of the group that was a day ahead", sim.count("early"), 95, 105)
}
