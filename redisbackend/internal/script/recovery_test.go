package script

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestLostKeyStopsGrantsUntilTheLeasesHaveEnded(t *testing.T) {
	for _, key := range []string{"k:holders", "k:grants", "k:slots", "k:capacities", "k:meta"} {
		t.Run(key, func(t *testing.T) {
			a := newFixture(t).server("a")
			long := semaphore.Acquire{Holder: "long", Permits: 2, Lease: time.Minute, Create: true, Capacity: 6}
			a.want("gap@0 short@1 long@2 1", withCapacity("gap", 5), withCapacity("short", 5), long, release("gap"))
			a.equal(a.raw("DEL", key), int64(1))
			check := semaphore.Check{Holder: "short", Token: a.reply.Results[1].Value.(*semaphore.Grant).Token}

			a.want("nil nil 0 0", withCapacity("new", 5), acquire("short"), semaphore.Renew{Holder: "short"}, check)
			a.equal(a.reply.Recovery, time.Minute)
			a.want("Queued", wait("waiter"))
			a.equal(a.reply.Recovery, time.Duration(0)) // it is logged once
			a.equal(a.reply.RawClients, false)

			a.advance(time.Minute - time.Second)
			info := a.info()
			a.equal([]any{info.Recovery, info.Available, info.Waiters}, []any{time.Second, int64(0), int64(1)})

			a.advance(time.Second + time.Millisecond)
			a.want("!waiter@0 x@1 y@2 z@3 last@4 nil", acquire("x"), acquire("y"), acquire("z"), acquire("last"), withCapacity("full", 5))
			a.equal(a.info().Recovery, time.Duration(0))
		})
	}
}

func TestRecoveryIsTheWaitReason(t *testing.T) {
	a, b := setup(t, 10)
	a.do(numbered(3, acquire)...)
	a.raw("DEL", "k:holders")

	// The loss is only suspected until a holder renews.
	for _, next := range []semaphore.Request{semaphore.Inspect{}, semaphore.Renew{Holder: "x"}, semaphore.Pause{Duration: time.Minute}} {
		a.do(next)
		a.equal(a.do(acquire("refused"))[0].WaitReason, semaphore.WaitRecovery)
		b.want("Queued", wait("w"))
		leave := Leave{Holder: "w", Ticket: b.tickets}
		a.equal(a.info().WaitReason, semaphore.WaitRecovery)
		b.equal(b.do(leave)[0].WaitReason, semaphore.WaitRecovery)
	}
}

// A server of an earlier release cannot decode an event with the reason "recovery".
func TestCancelDuringARecoveryNamesNoReason(t *testing.T) {
	a, b := setup(t, 2)
	a.do(acquire("x"))
	a.raw("DEL", "k:holders")
	b.want("Queued", wait("w"))
	a.want("1", semaphore.Cancel{Holder: "w"})
	b.want("!nil")
	b.equal(b.reply.Results[0].WaitReason, semaphore.WaitNone)
}

func TestLookupFindsALostHolder(t *testing.T) {
	a, _ := setup(t, 10)
	g := a.grant(acquire("x"))
	a.raw("DEL", "k:holders")

	rows := a.do(semaphore.Holders{Holder: "x", Count: 1})[0].Value.(*semaphore.HolderPage).Rows
	if len(rows) != 1 {
		t.Fatalf("got %v, want one holder", rows)
	}
	a.equal(rows[0].Token, g.Token)
	a.want("1", semaphore.Release{Holder: "x", Token: g.Token})
}

// An operator releases each holder that is listed. The recovery then waits only for the permits in quarantine.
func TestRecoveryListsOnlyHoldersAndKeepsTheirDetails(t *testing.T) {
	a, _ := setup(t, 4)
	a.do(withQuarantine(time.Minute), acquire("crashed"))
	a.advance(time.Minute)
	g := a.grant(semaphore.Acquire{Holder: "x", Permits: 2, Label: "job", Owner: "p"})
	a.raw("DEL", "k:holders")

	results := a.do(semaphore.Renew{Holder: "x"}, semaphore.Inspect{})
	a.equal(results[1].Value.(*semaphore.Info).InUse, int64(3))
	want := semaphore.HolderRow{Holder: "x", Token: g.Token, Slot: -1, Permits: 2, Remaining: 90 * time.Second, Label: "job"}
	a.equal(a.holders(), []semaphore.HolderRow{want})
	a.want("1", semaphore.Release{Holder: "x", Token: g.Token, Owner: "p"})
	a.equal(a.info().Recovery, 30*time.Second)

	a.advance(time.Minute)
	a.want("y@0", acquire("y"))
	info := a.info()
	a.equal([]int64{info.Holders, info.InUse, info.Quarantined}, []int64{1, 1, 0})
}

func TestRecoveryWaitsForTheLongestOfManyLeases(t *testing.T) {
	const holders = 2000
	a, _ := setup(t, holders)
	a.complete(numbered(holders-1, acquire)...)
	a.do(semaphore.Acquire{Holder: "long", Permits: 1, Lease: time.Hour})
	a.raw("DEL", "k:holders")
	info := a.complete(semaphore.Inspect{}, Replenish{All: true})[0].Value.(*semaphore.Info)
	a.equal([]any{info.Recovery, info.InUse}, []any{time.Hour, int64(holders)})
}

func TestSemaphoreWithLostHoldersIsNotIdle(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 1, Lease: 48 * time.Hour, Create: true, Capacity: 1})
	a.raw("DEL", "k:holders")
	a.advance(48 * time.Hour) // the last millisecond of the lease
	a.want("nil", withCapacity("y", 1))
	a.want("0 nil", Replenish{All: true}, withCapacity("y", 1))
}

// setupAllKeys returns a semaphore that has a holder with a quarantine, a gap in its slots, two capacities and a waiter.
func setupAllKeys(t *testing.T) *server {
	a := newFixture(t).server("a")
	a.do(withCapacity("gap", 3), withQuarantine(time.Hour), withCapacity("x", 3), withCapacity("y", 4), release("gap"))
	a.want("Queued", waitFor(3, "z"))
	return a.server("b")
}

func TestLostSemaphoreLeavesOnlyItsPermitsAndHolders(t *testing.T) {
	a := setupAllKeys(t)
	a.raw("DEL", "k:meta")
	a.want("nil", Maintain{})
	a.equal(a.raw("EXISTS", "k:leases", "k:slots", "k:capacities", "k:queue", "k:waiters", "k:servers"), int64(0))
}

func TestLeftoversOfAnUndetectedLossDoNoHarm(t *testing.T) {
	a := setupAllKeys(t)
	a.raw("DEL", "k:meta", "k:permits", "k:holders", "k:grants", ":registry")
	long := semaphore.Acquire{Holder: "long", Permits: 1, Lease: time.Hour}
	a.want("nil p@0 q@1 long@2 1", semaphore.Create{Capacity: 3}, acquire("p"), acquire("q"), long, release("q"))
	a.advance(time.Minute)
	a.want("r@0", acquire("r"))
	a.equal(a.raw("EXISTS", "k:leases", "k:capacities"), int64(0))
}

func TestLostSemaphoreReturnsAtTheLimitOfSemaphoresWithALowerCapacity(t *testing.T) {
	f := newFixture(t)
	f.limits.MaxSemaphores = 1
	a := f.server("a")
	a.want("nil", semaphore.Create{Capacity: 5})
	a.raw("DEL", "k:meta")
	a.want("nil", semaphore.Create{Capacity: 2})
	a.wantPermits(2, 0)
}

func TestLostHoldersAreNoticedAfterAShrink(t *testing.T) {
	for _, capacity := range []int64{2, 0} {
		a, _ := setup(t, 5)
		a.do(numbered(5, acquire)...)
		a.do(semaphore.Resize{Capacity: semaphore.SomeInt(capacity)})
		a.raw("DEL", "k:holders")

		a.want("0 nil", Replenish{All: true}, acquire("sixth"))
		a.equal(a.reply.Recovery, 30*time.Second)
		a.wantPermits(0, 5)

		a.advance(time.Minute)
		a.want("0", Maintain{})
		a.wantPermits(capacity, 0)
	}
}

func TestRawClientsDoNotHideLostHolders(t *testing.T) {
	a, _ := setup(t, 4)
	a.want("x@0 y@1", acquire("x"), acquire("y"))
	a.rawRelease("y")
	a.want("0", Maintain{})
	a.raw("DEL", "k:holders")
	a.rawAcquire("raw", a.now.UnixMilli())

	a.want("nil", acquire("z"))
	a.equal(a.info().Recovery, 30*time.Second)
}

func TestRawClientsStartNoRecovery(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", acquire("x"))
	a.raw("RPOP", "k:permits")
	a.want("30000 1", semaphore.Renew{Holder: "x"}, Replenish{All: true})

	// Until the ZADD, the keys are the same as after a DEL of the holders.
	a.rawRelease("x")
	a.raw("RPOP", "k:permits")
	a.do(wait("x"), semaphore.Inspect{}, Maintain{})
	a.equal(a.reply.Recovery, time.Duration(0))
	a.raw("ZADD", "k:holders", "inf", "raw")
	a.want("!x@0")
	a.equal(a.info().Recovery, time.Duration(0))
}

// A raw fleet's reaper returns the permits of expired grants. Raw clients pop them, and a call comes before their ZADDs.
func TestReapedGrantsStartNoRecovery(t *testing.T) {
	f := newFixture(t)
	for _, tt := range []struct{ capacity, reaped int }{{1, 1}, {8, 1}, {18, 17}, {400, 300}} {
		for _, request := range []any{semaphore.Inspect{}, acquire("new"), release("0"), semaphore.Renew{Holder: "0"}} {
			t.Run(fmt.Sprintf("%d of %d, %T", tt.reaped, tt.capacity, request), func(t *testing.T) {
				f.TB = t
				f.raw("FLUSHALL")
				a := f.server("a")
				a.complete(semaphore.Create{Capacity: int64(tt.capacity)})
				a.complete(numbered(tt.reaped, acquire)...)
				for i := range tt.capacity - tt.reaped {
					a.rawAcquire(fmt.Sprint("raw", i), a.now.Add(time.Hour).UnixMilli())
				}

				a.advance(time.Minute)
				for i := range tt.reaped {
					a.rawRelease(fmt.Sprint(i))
					a.raw("RPOP", "k:permits")
				}
				a.complete(request)

				info := a.info()
				if info.Recovery != 0 {
					t.Errorf("a false recovery stops grants for %v", info.Recovery)
				}
				a.wantPermits(0, int64(tt.capacity-tt.reaped))
				a.equal(a.raw("HLEN", "k:grants"), int64(0))
			})
		}
	}
}

// Putting the expired grant back into the holders would free its permit a second time.
func TestRecoveryDropsAReapedGrant(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0", withCapacity("x", 1))
	a.advance(time.Minute)
	a.rawRelease("x")
	a.raw("RPOP", "k:permits")
	a.raw("DEL", "k:meta")

	a.want("nil", withCapacity("y", 1))
	a.wantPermits(0, 0)
}

// setupOneLongLease returns a semaphore with one free permit. The holder "long" has two for an hour, and 300 others have
// one for 30 seconds. So a sample of the records is unlikely to include the long lease.
func setupOneLongLease(t *testing.T) *server {
	a, _ := setup(t, 303)
	a.complete(numbered(300, acquire)...)
	a.complete(semaphore.Acquire{Holder: "long", Permits: 2, Lease: time.Hour})
	return a
}

func TestExpiredGrantsDoNotHideLostHolders(t *testing.T) {
	a := setupOneLongLease(t)
	a.raw("DEL", "k:holders")
	a.advance(time.Minute)
	a.complete(Replenish{All: true})
	a.equal(a.info().Recovery, 59*time.Minute)
}

func TestExpiredGrantsDoNotHideLostHoldersAfterAShrink(t *testing.T) {
	a := setupOneLongLease(t)
	a.raw("RPOP", "k:permits")
	a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(2)})
	a.raw("DEL", "k:holders")
	a.raw("ZADD", "k:holders", "inf", "raw")
	a.rawRelease("raw")

	a.advance(time.Minute)
	a.equal(a.complete(acquire("third"))[0].Value, nil)
}

func TestExpiredGrantsDoNotHideALostHolderFromItsRelease(t *testing.T) {
	a := setupOneLongLease(t)
	a.raw("DEL", "k:holders")
	a.advance(time.Minute)
	a.equal(a.complete(release("long"))[0].Value, semaphore.Number(1))
	a.equal(a.info().Recovery, time.Duration(0))
}

func TestRecoveryDoesNotRefillTheList(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", acquire("x"))
	a.rawAcquire("raw", a.now.Add(time.Second).UnixMilli())
	a.raw("DEL", "k:holders")
	a.want("0", Replenish{All: true})

	a.advance(time.Minute)
	a.want("2", Replenish{All: true})
}

func TestLossDuringARecoveryDoesNotEndIt(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0", withCapacity("x", 2))
	for _, key := range []string{"k:holders", "k:holders", "k:meta", "k:grants", "k:meta"} {
		a.raw("DEL", key)
		results := a.do(withCapacity("y", 2), Replenish{All: true}, semaphore.Inspect{})
		a.equal([]any{results[0].Value, results[1].Value}, []any{nil, semaphore.Number(0)})
		a.equal(results[2].Value.(*semaphore.Info).Recovery, 30*time.Second)
	}
}

func TestLostSemaphoreStaysWithItsClients(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0 1", withCapacity("x", 2), release("x"))
	before := a.info()
	a.raw("DEL", "k:meta")
	a.want("nil NOSEM", Maintain{}, acquire("x"))
	a.equal(a.raw("PTTL", "k:meta"), int64(-1))

	a.want("x@0", withCapacity("x", 2))
	after := a.info()
	a.equal([]any{after.CapacitySource, after.Settings}, []any{before.CapacitySource, before.Settings})
}

func TestRecoveryFromPersistNeedsAnOperator(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 2, Lease: semaphore.Persist})
	a.raw("DEL", "k:grants")
	a.want("nil", acquire("y"))
	a.equal(a.reply.Recovery, semaphore.Persist)

	a.advance(time.Hour)
	a.equal(a.info().Recovery, semaphore.Persist)
	a.want("1", release("x"))
	a.want("y@0 z@1", acquire("y"), acquire("z"))
}

func TestRecoveryDoesNotWaitForReleasedOrLaterHolders(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", acquire("x"))
	a.raw("DEL", "k:grants")
	a.want("Queued", wait("y"))
	a.rawAcquire("raw", "inf")

	a.want("1", release("x"))
	a.want("!y@0")
}

func TestReleasesDoNotHideALoss(t *testing.T) {
	for _, key := range []string{"k:holders", "k:grants", "k:slots"} {
		a, _ := setup(t, 4)
		a.want("w@0 x@1 y@2 1", acquire("w"), acquire("x"), acquire("y"), release("w"))
		a.raw("DEL", key)
		a.want("1", release("x"))
		a.want("nil", acquire("z"))
		a.equal(a.info().Recovery, 30*time.Second)
	}
}

func TestLossOfExpiredGrantsDelaysNobody(t *testing.T) {
	for _, key := range []string{"k:holders", "k:grants", "k:meta"} {
		a := newFixture(t).server("a")
		a.want("x@0", withCapacity("x", 1))
		a.raw("DEL", key)
		a.advance(time.Minute)
		if key == "k:holders" {
			a.want("1", Replenish{All: true}) // a reaper and a raw client that has just popped leave the same keys
		}
		a.want("y@0", withCapacity("y", 1))
	}
}

func TestRawHolderThatAlsoWaitsCausesNoRecovery(t *testing.T) {
	a, _ := setup(t, 2)
	a.rawAcquire("other", "inf")
	a.want("x@0 Queued", acquire("x"), wait("w"))
	a.raw("ZREM", "k:holders", "other")
	a.raw("ZADD", "k:holders", "inf", "w")

	a.want("nil", acquire("w"))
	a.want("1 !w@0", release("x"))
	a.equal(a.info().Recovery, time.Duration(0))
}

func TestEachPairOfKeysIsLostUnderLoad(t *testing.T) {
	keys := []string{
		"k:holders", "k:grants", "k:slots", "k:capacities", "k:meta", "k:leases", "k:permits", "k:reserved",
		"k:queue", "k:absent", "k:waiters", "k:servers", "k:reply:a", ":registry",
	}
	f := newFixture(t)
	for i, first := range keys {
		for j, second := range keys[i:] { // the first pair is a single key
			for _, operator := range []bool{false, true} {
				t.Run(fmt.Sprint(first, " ", second, " operator=", operator), func(t *testing.T) {
					f.TB = t
					f.raw("FLUSHALL")
					l := &load{
						server:   f.server("a"),
						random:   rand.New(rand.NewPCG(uint64(i), uint64(j))),
						operator: operator,
						capacity: loadCapacity,
						jobs:     map[string]job{},
					}
					l.loseKeys(first, second)
				})
			}
		}
	}
}

const (
	loadClients  = 10
	loadCapacity = 8
	loadLease    = 3 * time.Second
)

// load sends random requests, and checks each grant against the jobs that are still running.
type load struct {
	*server
	random   *rand.Rand
	operator bool           // an operator sets the capacity, and not the clients
	capacity int64          // the operator's
	jobs     map[string]job // by holder
}

// job works until it releases its grant or its lease ends.
type job struct {
	grant *semaphore.Grant
	ends  time.Time
}

func (l *load) loseKeys(first, second string) {
	// Wait for a moment at which the keys exist. Some never do under this load.
	l.run(10)
	for step := 0; len(l.jobs) < 2 || (step < 20 && l.raw("EXISTS", first, second) != int64(2)); step++ {
		l.run(1)
	}
	source := l.info().CapacitySource

	l.raw("DEL", first, second)
	if first == "k:holders" && second == "k:grants" {
		clear(l.jobs) // no record of them is left
	}
	l.run(40)

	// Once the clients have left, all permits and slots are free.
	for holder := range loadClients {
		l.complete(semaphore.Cancel{Holder: fmt.Sprint(holder)})
	}
	l.advance(time.Minute)
	l.complete(Replenish{All: true})
	all := withCapacity("all", l.capacity)
	all.Permits = l.capacity
	l.want("all@0", all)
	l.equal(l.info().CapacitySource, source)
	l.checkKeys()
}

func (l *load) run(steps int) {
	for range steps {
		l.advance(100 * time.Millisecond)
		maps.DeleteFunc(l.jobs, func(_ string, j job) bool { return j.ends.Before(l.now) })

		holder := fmt.Sprint(l.random.IntN(loadClients))
		running, isRunning := l.jobs[holder]
		switch n := l.random.IntN(10); {
		case n == 0:
			l.execute(Maintain{}, Replenish{All: true})
		case n == 1 && l.operator:
			l.execute() // these grants precede the resize
			l.capacity = 2 + l.random.Int64N(loadCapacity-1)
			l.execute(semaphore.Resize{Capacity: semaphore.SomeInt(l.capacity)})
		case n < 6 && isRunning:
			delete(l.jobs, holder)
			l.execute(semaphore.Release{Holder: holder, Token: running.grant.Token})
		case n < 8 && isRunning:
			if l.execute(semaphore.Renew{Holder: holder, Token: running.grant.Token}) != semaphore.Number(0) {
				l.jobs[holder] = job{running.grant, l.now.Add(loadLease)}
			}
		default:
			l.execute(l.acquireOf(holder)) // a repeat, if the holder runs or waits
		}
	}
}

// acquireOf returns the request of a holder, which is a digit.
func (l *load) acquireOf(holder string) semaphore.Acquire {
	n := int64(holder[0] - '0')
	request := semaphore.Acquire{Holder: holder, Permits: 1 + n/8, Lease: loadLease, Wait: time.Duration(n%2) * time.Hour}
	if !l.operator {
		request.Create = true
		request.Capacity = loadCapacity - n%5
	}
	return request
}

// execute sends requests, starts the jobs that are granted, and returns the result of the last request.
func (l *load) execute(requests ...any) (last any) {
	if l.operator {
		settings := semaphore.Settings{Quarantine: semaphore.Some(time.Second)}
		requests = slices.Insert(requests, 0, any(semaphore.Create{Capacity: l.capacity, Settings: settings, IfAbsent: true}))
	}
	for len(requests) > 0 {
		for _, result := range l.do(requests...) {
			if grant, ok := result.Value.(*semaphore.Grant); ok {
				l.start(grant)
			}
			if !result.Event {
				last = result.Value
				requests = requests[1:]
			}
		}
	}
	return last
}

func (l *load) start(grant *semaphore.Grant) {
	if running, ok := l.jobs[grant.Holder]; ok {
		l.equal(grant.Token, running.grant.Token)
		return
	}
	l.jobs[grant.Holder] = job{grant, l.now.Add(grant.Lease)}

	limit := l.capacity
	if !l.operator {
		for holder := range l.jobs {
			limit = min(limit, l.acquireOf(holder).Capacity)
		}
	}
	slots := slotsOf(l.jobs)
	if hasDuplicates(slots) || int64(len(slots)) > limit {
		l.Fatalf("after the grant to %s, the slots %v are in use under a limit of %d", grant.Holder, slots, limit)
	}
}

// slotsOf returns the slots that the jobs use, in order.
func slotsOf(jobs map[string]job) []int64 {
	var slots []int64
	for _, j := range jobs {
		for _, r := range j.grant.Slots {
			for slot := r.First; slot <= r.Last; slot++ {
				slots = append(slots, slot)
			}
		}
	}
	slices.Sort(slots)
	return slots
}

func hasDuplicates(sorted []int64) bool {
	return len(slices.Compact(slices.Clone(sorted))) < len(sorted)
}

func TestHolderKeepsItsAgeDuringARecovery(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", acquire("x"))
	a.advance(10 * time.Second)
	a.raw("DEL", "k:holders")
	a.complete(Replenish{All: true})
	a.equal(a.info().Recovery > 0, true)
	a.equal(a.holders()[0].Held, 10*time.Second)
}
