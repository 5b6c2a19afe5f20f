package script

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func (f *fixture) rawAcquire(holder string, score any) {
	f.raw("RPOP", "k:permits")
	f.raw("ZADD", "k:holders", score, holder)
}

func (f *fixture) rawRelease(holder string) {
	f.raw("ZREM", "k:holders", holder)
	f.raw("RPUSH", "k:permits", "p")
}

func TestRawHolderCanHaveAnyScore(t *testing.T) {
	for _, score := range []any{"inf", 1.9e12 + .5, 1.9e18, 1e300} {
		a, _ := setup(t, 1)
		a.rawAcquire("raw", score)
		a.want("Queued", wait("x"))
		a.equal(a.reply.RawClients, true)
		a.equal(a.info().Holders, int64(1))
		a.want("30000 raw@0 1 !x@0", semaphore.Renew{Holder: "raw"}, acquire("raw"), release("raw"))
		a.wantPermits(0, 1)
	}
}

func TestRawHoldersWithScoresInSecondsKeepTheirPermits(t *testing.T) {
	const holders = 2000 // more than a page of expiries
	a := newFixture(t).server("a")
	for i := range holders {
		a.raw("ZADD", "k:holders", float64(a.now.Unix())+600.5, i)
	}
	a.raw("ZADD", "k:holders", a.now.Add(time.Minute).UnixMilli(), "milliseconds")
	a.complete(semaphore.Create{Capacity: holders + 1})
	a.want("Queued", wait("x"))
	a.equal(a.reply.NextCall > time.Second, true)
	a.equal(a.holders()[0].Remaining >= time.Minute, true)

	a.do(semaphore.Cancel{Holder: "x"})
	a.advance(600 * time.Second)
	a.complete(Maintain{})
	a.wantPermits(1, holders)
	a.advance(time.Second)
	a.complete(Maintain{})
	a.wantPermits(holders+1, 0)
}

func TestScoreIncludesTheQuarantineUnlessTheHolderIsRaw(t *testing.T) {
	a, _ := setup(t, 2)
	a.rawAcquire("raw", "inf")
	a.do(withQuarantine(time.Hour), acquire("x"), semaphore.Renew{Holder: "raw"})
	leaseEnd := a.now.Add(30 * time.Second)
	a.equal(a.raw("ZMSCORE", "k:holders", "x", "raw"), []any{fmt.Sprint(leaseEnd.Add(time.Hour).UnixMilli()), fmt.Sprint(leaseEnd.UnixMilli())})
}

func TestRunStopsAtAPermitThatARawClientHolds(t *testing.T) {
	a, _ := setup(t, 3)
	a.rawAcquire("raw", "inf")
	a.want("x@0 y@1 nil", acquire("x"), acquire("y"), acquire("z"))
}

func TestServerLearnsOfRawClientsThatCompeteWithItsQueue(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0 Queued", acquire("x"), waitFor(2, "y"))
	a.equal(a.reply.RawClients, false)
	for _, command := range [][]any{{"RPOP", "k:permits"}, {"ZADD", "k:holders", "inf", "raw"}} {
		a.raw(command...)
		a.want("30000", semaphore.Renew{Holder: "x"})
		a.equal(a.reply.RawClients, true)
	}
}

func TestRawReleaseOfAGrantFreesItsSlot(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0 y@1", acquire("x"), acquire("y"))
	a.rawRelease("x")
	a.want("z@0 0", acquire("z"), release("x"))
	a.wantPermits(0, 2)
}

func TestChangedScoreMakesAHolderRaw(t *testing.T) {
	a, _ := setup(t, 2)
	g := a.grant(acquire("x"))
	a.raw("ZADD", "k:holders", "inf", "x")
	a.equal(a.holders(), []semaphore.HolderRow{{Holder: "x", Slot: -1, Permits: 1, Remaining: semaphore.Persist}})
	a.want("0 y@0", semaphore.Check{Holder: "x", Token: g.Token}, acquire("y"))
	a.wantPermits(0, 2)
}

func TestEverySeventeenthPermitIsLeftForRawClients(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("0@0", acquire("0"))
	for i := range 16 {
		a.want(fmt.Sprint("Queued 1 !", i+1, "@0"), wait(fmt.Sprint(i+1)), release(fmt.Sprint(i)))
	}
	a.want("Queued 1", wait("17"), release("16"))
	a.wantPermits(1, 0)
	a.equal(a.reply.NextCall, time.Duration(0))
	a.want("!17@0")
}

func TestReservedPermitsServeTheQueueOrReturn(t *testing.T) {
	a, b := setup(t, 2)
	a.rawAcquire("raw", "inf")
	a.want("Queued", semaphore.Acquire{Holder: "x", Permits: 2, Wait: time.Hour})
	a.raw("LMOVE", "k:permits", "k:reserved", "RIGHT", "LEFT")
	a.want("0", Replenish{All: true})
	a.wantPermits(0, 1)
	a.rawRelease("raw")
	a.want("!x@0 1", release("x"))
	a.wantPermits(2, 0)
	a.equal(a.raw("LLEN", "k:reserved"), int64(0))

	a.raw("LMOVE", "k:permits", "k:reserved", "RIGHT", "LEFT")
	b.want("0", Maintain{})
	a.wantPermits(2, 0)
}

func TestWaiterTakesAReservedPermitBeforeOneInTheList(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("1000 Queued Queued", semaphore.Pause{Duration: time.Second}, wait("x"), waitFor(3, "y"))
	for range 2 {
		a.raw("LMOVE", "k:permits", "k:reserved", "RIGHT", "LEFT")
	}
	a.advance(time.Second)
	a.want("!x@0")
	a.wantPermits(1, 1)
	a.equal(a.raw("LLEN", "k:reserved"), int64(1))
}

func TestOnlyReplenishRestoresAMissingPermit(t *testing.T) {
	a, _ := setup(t, 1)
	a.raw("RPOP", "k:permits")
	a.want("nil {3 0 2} 1 1 0", acquire("x"), semaphore.Resize{Capacity: semaphore.SomeInt(3)}, Maintain{}, Replenish{All: true}, Maintain{})
	a.wantPermits(3, 0)
	a.equal(a.info().Counters.Reconciled, int64(1))

	a.raw("RPOP", "k:permits", 3)
	a.want("0 3", semaphore.Reconcile{}, Maintain{})
}

func TestTwoServersRestoreALostPermitOnce(t *testing.T) {
	a, b := setup(t, 3)
	a.raw("RPOP", "k:permits", 2) // one is lost, and a healthy client has the other
	a.want("1", Replenish{Lost: 1})
	b.want("0", Replenish{Lost: 1})
	a.wantPermits(2, 0)
}

func TestSurplusThatRawClientsHoldIsDroppedOnceItIsReserved(t *testing.T) {
	a, _ := setup(t, 2)
	a.rawAcquire("first", "inf")
	a.rawAcquire("second", "inf")
	a.want("{1 2 0} 0", resize(1), Maintain{})
	a.equal(a.reply.RawSurplus, true)

	a.rawRelease("first")
	a.raw("LMOVE", "k:permits", "k:reserved", "RIGHT", "LEFT")
	a.want("0", Maintain{})
	a.equal([]any{a.reply.RawSurplus, a.raw("LLEN", "k:reserved")}, []any{false, int64(0)})
	a.wantPermits(0, 1)
}

func TestSurplusIsNeverGranted(t *testing.T) {
	a, _ := setup(t, 1)
	a.raw("RPUSH", "k:permits", "p", "p")
	a.want("x@0 nil", acquire("x"), acquire("y"))
	a.equal(a.info().Surplus, int64(2))
	a.want("0", Maintain{})
	a.wantPermits(0, 1)
}

func TestDeletedListOrRegistryIsRestored(t *testing.T) {
	for _, key := range []string{"k:permits", ":registry"} {
		t.Run(key, func(t *testing.T) {
			a, _ := setup(t, 3)
			a.want("x@0", acquire("x"))
			g := a.grant(semaphore.Acquire{Holder: "y", Permits: 2})
			a.want("1", release("x"))
			a.raw("DEL", key)
			a.advance(time.Second)
			a.do(Replenish{All: true})
			a.want("1 z@0 nil", semaphore.Check{Holder: "y", Token: g.Token}, acquire("z"), acquire("full"))
			a.advance(time.Minute)
			a.want("0", Maintain{})
			a.wantPermits(3, 0)
			a.equal(a.raw("ZCARD", ":registry"), int64(1))
		})
	}
}

func TestAdoptedRawHolderIsNotRevoked(t *testing.T) {
	a, _ := setup(t, 1)
	a.rawAcquire("raw", "inf")
	a.want("raw@0", acquire("raw"))
	a.want("0", Revoke{Holder: "raw", Ticket: a.tickets})
	a.equal(a.info().Counters.GrantsImmediate, int64(1))
}

func TestAdoptedRawHolderGetsTheLowestSlot(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", acquire("x"))
	a.rawAcquire("second", "inf")
	a.want("{1 2 0} second@1", resize(1), acquire("second"))

	a.do(resize(2))
	a.rawRelease("x")
	a.rawAcquire("third", "inf")
	a.want("30000 third@0", semaphore.Renew{Holder: "third"}, acquire("third"))
}

func TestOnlyACreateTouchesTheKeysOfRawClients(t *testing.T) {
	a := newFixture(t).server("a")
	a.raw("ZADD", "k:holders", a.now.UnixMilli()-1, "crashed")
	a.want("NOSEM nil", semaphore.Inspect{}, Maintain{})
	a.equal(a.raw("EXISTS", "k:meta"), int64(0))
	a.want("nil x@0", semaphore.Create{Capacity: 1}, acquire("x"))
}

func TestStaleRecordDoesNotHideARawHolder(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0 Queued", acquire("x"), wait("y"))
	a.rawRelease("x")
	a.rawAcquire("raw", "inf")
	a.advance(time.Second)
	a.want("")
	a.equal(a.reply.RawClients, true)
}

func TestReconcileAdoptsAListAndRestoresItsMissingPermit(t *testing.T) {
	a := newFixture(t).server("a")
	a.raw("RPUSH", "k:permits", "p", "p")
	a.want("NOSEM 0 1", semaphore.Reconcile{}, semaphore.Reconcile{Adopt: true, Capacity: 3}, Replenish{All: true})
	a.wantPermits(3, 0)
}

func TestAdoptedKeysGetNoDefaultIdle(t *testing.T) {
	a := newFixture(t).server("a")
	a.raw("RPUSH", "k:permits", "p")
	a.want("x@0 1", semaphore.Acquire{Holder: "x", Permits: 1, Create: true, Capacity: 1}, release("x"))
	a.advance(48 * time.Hour)
	a.want("0", Maintain{})
}

func TestAdoptedKeysHaveAnOperatorsCapacity(t *testing.T) {
	a := newFixture(t).server("a")
	a.raw("RPUSH", "k:permits", "p", "p")
	a.want("x@0 1", withCapacity("x", 2), release("x"))

	a.want("high@0 low@1 nil", withCapacity("high", 5), withCapacity("low", 1), withCapacity("full", 5))
	a.wantPermits(0, 2)
}

func TestFirstUseAdoptsRawKeysWithItsTemplate(t *testing.T) {
	a := newFixture(t).server("a")
	a.raw("RPUSH", "k:permits", "p", "p", "p")
	a.rawAcquire("raw", "inf")

	rate := semaphore.NewRate(1, time.Hour, 0)
	first := acquire("x")
	first.Template = &semaphore.Template{Capacity: semaphore.SomeInt(3), Settings: semaphore.Settings{Rate: rate, Idle: semaphore.Some(time.Minute)}}
	a.want("x@0 nil", first, acquire("y"))
	a.wantPermits(1, 2)
	a.equal(a.info().Settings, semaphore.Settings{Rate: rate}) // no IDLE, because raw clients make no calls
}

func TestRequeuedWaiterDoesNotCreateFromItsTemplate(t *testing.T) {
	waiter := wait("x")
	waiter.Template = &semaphore.Template{Capacity: semaphore.SomeInt(1)}
	newFixture(t).server("a").want("NOSEM", &Op{Request: waiter, Ticket: 1, Requeued: true})
}
