package script

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func (s *server) wantLost(requests ...any) {
	s.Helper()
	if reply, err := s.send(s.nextCall(requests...)); !errors.Is(err, ErrLost) {
		s.Fatalf("got %+v and the error %v, want ErrLost", reply, err)
	}
}

// noCopy is the copy of a server that has never seen the semaphore.
var noCopy = semaphoreCopy{}

func TestLostKeyIsPutBack(t *testing.T) {
	for _, keys := range [][]any{
		{"k:holders"}, {"k:grants"}, {"k:slots"}, {"k:capacities"}, {"k:meta"},
		{"k:holders", "k:grants"}, {"k:meta", "k:holders", "k:grants"},
		{"k:meta", "k:holders", "k:grants", "k:slots", "k:capacities", "k:permits"},
	} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			a := newFixture(t).server("a")
			long := semaphore.Acquire{Holder: "long", Permits: 2, Lease: time.Minute, Create: true, Capacity: 6}
			a.want("gap@0 short@1 long@2 1", withCapacity("gap", 5), withCapacity("short", 5), long, release("gap"))
			holders := a.holders()
			known := a.read()
			a.equal(a.raw(append([]any{"DEL"}, keys...)...), int64(len(keys)))

			a.wantLost(withCapacity("new", 5))
			a.wantLost(semaphore.Inspect{})
			a.mend(known)
			a.equal(a.holders(), holders)
			a.want("x@0 y@4 nil", withCapacity("x", 5), withCapacity("y", 5), withCapacity("full", 5))
			a.want("1 1 1 all@0", release("short"), release("x"), release("y"), withCapacity("all", 6))
			a.equal(a.info().Capacity, int64(6))
		})
	}
}

func TestRecordsAloneRestoreTheOtherKeys(t *testing.T) {
	for _, key := range []string{"k:holders", "k:slots", "k:capacities", "k:meta"} {
		t.Run(key, func(t *testing.T) {
			a := newFixture(t).server("a")
			a.want("gap@0 x@1 y@2 1", withCapacity("gap", 3), withCapacity("x", 3), withCapacity("y", 4), release("gap"))
			holders := a.holders()
			a.raw("DEL", key)

			a.equal(a.persist(noCopy, withCapacity("new", 3))[0].Value.(*semaphore.Grant).Slot(), int64(0))
			a.equal(a.holders()[:2], holders)
			a.want("nil", withCapacity("full", 3))
			a.equal(a.info().CapacitySource, semaphore.CapacityFromClients)
		})
	}
}

func TestHoldersThatNoServerKnowsStayAsRawHolders(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 2, Lease: semaphore.Persist})
	a.raw("DEL", "k:grants")
	a.equal(a.persist(noCopy, acquire("y"))[0].Value, nil)

	a.advance(time.Hour)
	a.want("nil 1", acquire("y"), release("x"))
	a.want("y@0 z@1", acquire("y"), acquire("z"))
}

// The copy has missed a renewal and a release.
func TestOutdatedCopyShortensNoLeaseAndYieldsToTheRecords(t *testing.T) {
	for key, held := range map[string]int64{"k:holders": 1, "k:meta": 2, "k:grants": 2} {
		t.Run(key, func(t *testing.T) {
			a, b := setup(t, 2)
			a.want("x@0 y@1", acquire("x"), acquire("y"))
			known := a.read()
			a.advance(time.Second)
			b.want("3600000 1", semaphore.Renew{Holder: "x", Lease: time.Hour}, release("y"))
			a.raw("DEL", key)

			a.equal(a.persist(known, semaphore.Inspect{})[0].Value.(*semaphore.Info).InUse, held)
			a.equal(a.holders()[0].Remaining, time.Hour)
		})
	}
}

func TestWaiterOfAnotherServerOutlivesTheState(t *testing.T) {
	a, b := setup(t, 1)
	a.want("x@0", acquire("x"))
	b.want("Queued", wait("first"))
	known := a.read()

	a.raw("DEL", "k:meta")
	a.mend(known)
	a.want("Queued 1", wait("second"), release("x"))
	b.want("!first@0")
	a.wantQueue("second")
	a.checkKeys()
}

func TestLostKeyLeavesTheQueueAndTheListAlone(t *testing.T) {
	a, b := setup(t, 3)
	a.want("x@0 y@1", acquire("x"), acquire("y"))
	a.raw("RPOP", "k:permits") // a raw client that has yet to send its ZADD
	b.want("Queued", wait("w"))
	known := a.read()
	a.raw("DEL", "k:grants")

	a.persist(known, semaphore.Inspect{})
	a.wantPermits(0, 2)
	a.wantQueue("w")
}

func TestReadOfLostRecordsIsRefused(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	a.raw("DEL", "k:grants")
	call := Call{Ops: []*Op{{Request: Read{}}}, Watermark: a.call.Watermark}
	_, err := a.sendCommand(a.caller.ReadCommand("k", &call), call.Ops)
	a.equal(err, ErrLost)
}

func TestSecondServerFindsALostKeyPutBack(t *testing.T) {
	a, b := setup(t, 2)
	a.want("x@0", acquire("x"))
	known := a.read()
	a.raw("DEL", "k:holders")
	a.persist(known, release("x"))

	b.mend(known)
	a.wantPermits(2, 0)
}

// An earlier release has paused a semaphore after the loss of a key. It then kept no totals and no slots.
func TestSemaphoreInAnEarlierReleasesRecoveryOpens(t *testing.T) {
	const startRecovery = `
		local state = {struct.unpack('<BdddddddddddddHc0', redis.call('HGET', 'k:meta', 'state:1'))}
		local sparse = cmsgpack.pack({recovery_ends_at = 1800000030000})
		for field = 7, 10 do state[field] = 0 end
		state[15], state[16] = #sparse, sparse
		redis.call('HSET', 'k:meta', 'state:1', struct.pack('<BdddddddddddddHc0', unpack(state)))
		redis.call('DEL', 'k:slots')`
	a, _ := setup(t, 3)
	a.want("gap@0 x@1 1", acquire("gap"), semaphore.Acquire{Holder: "x", Permits: 2}, release("gap"))
	holders := a.holders()
	a.raw("EVAL", startRecovery, 0)

	a.persist(noCopy, semaphore.Inspect{})
	a.equal(a.holders(), holders)
	a.want("y@0 nil", acquire("y"), acquire("z"))
}

func TestManyLostHoldersArePutBack(t *testing.T) {
	const holders = 2000
	a, _ := setup(t, holders)
	a.complete(numbered(holders, acquire)...)
	a.raw("DEL", "k:holders")
	a.equal(a.persist(noCopy, acquire("late"))[0].Value, nil)
	a.wantPermits(0, holders)
	a.want("1 late@1234", release("1234"), acquire("late"))
}

func TestSemaphoreWithLostHoldersIsNotIdle(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 1, Lease: 48 * time.Hour, Create: true, Capacity: 1})
	a.raw("DEL", "k:holders")
	a.advance(48 * time.Hour) // the last millisecond of the lease
	a.equal(a.persist(noCopy, withCapacity("y", 1))[0].Value, nil)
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
	a.equal(a.persist(noCopy, Maintain{})[0].Value, nil)
	a.equal(a.raw("EXISTS", "k:leases", "k:slots", "k:capacities", "k:queue", "k:waiters", "k:servers", ":registry"), int64(0))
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
	a.equal(a.persist(noCopy, semaphore.Create{Capacity: 2})[0].Err, nil)
	a.wantPermits(2, 0)
}

func TestLostSemaphoreStaysWithItsClients(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0 1", withCapacity("x", 2), release("x"))
	before := a.info()
	a.raw("DEL", "k:meta")
	a.persist(noCopy, Maintain{})
	a.want("NOSEM x@0", acquire("x"), withCapacity("x", 2))
	after := a.info()
	a.equal([]any{after.CapacitySource, after.Settings}, []any{before.CapacitySource, before.Settings})
}

func TestLostHoldersAreNoticedAfterAShrink(t *testing.T) {
	for _, capacity := range []int64{2, 0} {
		a, _ := setup(t, 5)
		a.do(numbered(5, acquire)...)
		a.do(resize(capacity))
		a.raw("DEL", "k:holders")

		a.equal(a.persist(noCopy, Replenish{All: true}, acquire("sixth"))[1].Value, nil)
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
	a.wantLost(acquire("z"))
}

func TestRawClientBetweenItsCommandsIsNoLoss(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", acquire("x"))
	a.raw("RPOP", "k:permits")
	a.want("30000 1", semaphore.Renew{Holder: "x"}, Replenish{All: true})
}

// A raw fleet's reaper returns the permits of expired grants. Raw clients pop them, and a call comes before their ZADDs.
func TestReapedGrantsAddNoPermit(t *testing.T) {
	f := newFixture(t)
	for _, tt := range []struct{ capacity, reaped int }{{1, 1}, {8, 1}, {18, 17}, {400, 300}} {
		for _, request := range []any{semaphore.Inspect{}, acquire("new"), release("0"), semaphore.Renew{Holder: "0"}} {
			t.Run(fmt.Sprintf("%d of %d, %T", tt.reaped, tt.capacity, request), func(t *testing.T) {
				f.TB = t
				f.raw("FLUSHALL")
				a := f.server("a")
				a.complete(semaphore.Create{Capacity: int64(tt.capacity)})
				a.complete(numbered(tt.reaped, acquire)...)
				known := a.read()
				for i := range tt.capacity - tt.reaped {
					a.rawAcquire(fmt.Sprint("raw", i), a.now.Add(time.Hour).UnixMilli())
				}

				a.advance(time.Minute)
				for i := range tt.reaped {
					a.rawRelease(fmt.Sprint(i))
					a.raw("RPOP", "k:permits")
				}
				a.persist(known, request)

				if free := a.raw("LLEN", "k:permits"); free != int64(0) {
					t.Errorf("%d permits were added", free)
				}
				a.wantPermits(0, int64(tt.capacity-tt.reaped))
				a.equal(a.raw("HLEN", "k:grants"), int64(0))
			})
		}
	}
}

// A sample of the records is unlikely to include the one long lease.
func TestExpiredGrantsDoNotHideLostHolders(t *testing.T) {
	a, _ := setup(t, 303)
	a.complete(numbered(300, acquire)...)
	a.complete(semaphore.Acquire{Holder: "long", Permits: 2, Lease: time.Hour})
	a.raw("DEL", "k:holders")
	a.advance(time.Minute)
	a.persist(noCopy, Replenish{All: true})
	a.wantPermits(301, 2)
}

func TestReleasesDoNotHideALoss(t *testing.T) {
	for _, key := range []string{"k:holders", "k:grants", "k:slots"} {
		a, _ := setup(t, 4)
		a.want("w@0 x@1 y@2 1", acquire("w"), acquire("x"), acquire("y"), release("w"))
		token := a.reply.Results[1].Value.(*semaphore.Grant).Token
		known := a.read()
		a.raw("DEL", key)

		a.equal(a.persist(known, semaphore.Release{Holder: "x", Token: token})[0].Value, semaphore.Number(1))
		a.persist(a.readUnlessLost(known), semaphore.Inspect{})
		a.want("p@0 q@1 r@3 nil", acquire("p"), acquire("q"), acquire("r"), acquire("s"))
	}
}

func TestRawHolderThatAlsoWaitsIsNoLoss(t *testing.T) {
	a, _ := setup(t, 2)
	a.rawAcquire("other", "inf")
	a.want("x@0 Queued", acquire("x"), wait("w"))
	a.raw("ZREM", "k:holders", "other")
	a.raw("ZADD", "k:holders", "inf", "w")

	a.want("nil", acquire("w"))
	a.want("1 !w@0", release("x"))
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
	known    semaphoreCopy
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
	source := l.execute(semaphore.Inspect{}).(*semaphore.Info).CapacitySource

	l.raw("DEL", first, second)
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
		reply, err := l.send(l.nextCall(requests...))
		if errors.Is(err, ErrLost) {
			l.mend(l.known)
			continue
		}
		l.equal(err, nil)
		l.call.Revision = reply.Journal.After.Revision()
		l.known = l.readUnlessLost(l.known)

		for _, result := range reply.Results {
			if _, isQueued := result.Value.(Queued); isQueued {
				l.waiting = true
			}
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
