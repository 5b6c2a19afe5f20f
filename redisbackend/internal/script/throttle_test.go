package script

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/semaphore"
)

func withRate(capacity int64, rate semaphore.OptionalRate) semaphore.Resize {
	return semaphore.Resize{Capacity: semaphore.SomeInt(capacity), Settings: semaphore.Settings{Rate: rate}}
}

func withBudget(capacity int64, budget semaphore.OptionalRate) semaphore.Resize {
	return semaphore.Resize{Capacity: semaphore.SomeInt(capacity), Settings: semaphore.Settings{Budget: budget}}
}

func waitWithPriority(holder string, priority time.Duration) semaphore.Acquire {
	request := wait(holder)
	request.Priority = priority
	return request
}

func waitWithCost(holder string, cost int64) semaphore.Acquire {
	request := wait(holder)
	request.Cost = cost
	return request
}

// wakeUps returns a function that counts the messages that a server has been sent since the last count.
func (f *fixture) wakeUps(server string) func() int {
	channel := f.layout.Channel(server)
	messages := f.redis.Subscribe(f.Context(), channel)
	f.Cleanup(func() { messages.Close() })
	messages.Receive(f.Context())

	return func() int {
		f.raw("PUBLISH", channel, "end")
		for count := 0; ; count++ {
			message, err := messages.ReceiveTimeout(f.Context(), time.Minute)
			f.equal(err, nil)
			if message.(*redis.Message).Payload == "end" {
				return count
			}
		}
	}
}

// The server calls when it is told to, but up to 4 ms late.
func TestRateIsReachedAndNeverExceeded(t *testing.T) {
	const grants = 400
	for _, rate := range []semaphore.OptionalRate{
		semaphore.NewRate(1, time.Second, 0),
		semaphore.NewRate(100, time.Second, 0),
		semaphore.NewRate(7, 700*time.Millisecond, 5),
	} {
		random := rand.New(rand.NewPCG(1, 0))
		a, _ := setup(t, 0)
		a.complete(numbered(grants, wait)...)
		began := a.now

		var times []time.Time
		a.do(withRate(grants, rate))
		for {
			for _, result := range a.reply.Results {
				if result.Event {
					times = append(times, a.now)
				}
			}
			if len(times) == grants {
				break
			}
			a.advance(a.reply.NextCall + time.Duration(random.IntN(4000))*time.Microsecond)
			a.do()
		}

		mostPerPeriod := int(rate.Amount + rate.Burst - 1)
		for i := mostPerPeriod; i < grants; i++ {
			if span := times[i].Sub(times[i-mostPerPeriod]); span < rate.Period {
				t.Fatalf("%+v: %d grants within %v", rate, mostPerPeriod+1, span)
			}
		}
		ideal := grants * rate.Period / time.Duration(rate.Amount)
		if took := a.now.Sub(began); took > ideal*102/100 {
			t.Errorf("%+v: the grants took %v, want about %v", rate, took, ideal)
		}
	}
}

func TestServerOfTheFirstWaiterIsWokenWhenItsTimerIsWrong(t *testing.T) {
	a, b := setup(t, 9)
	other := a.server("other")
	wakeUpsOfA := a.wakeUps("a")
	wakeUpsOfB := a.wakeUps("b")
	other.do(withBudget(9, semaphore.NewBudget(1010, time.Second, 1)), waitWithCost("big", 900))
	a.want("Queued", wait("x"))
	b.want("Queued", wait("y"))
	a.equal([]time.Duration{a.reply.NextCall, b.reply.NextCall}, []time.Duration{890 * time.Millisecond, 940 * time.Millisecond})
	a.equal(wakeUpsOfA(), 0)

	// A refund brings the time forward. The server that has made it may die now, because nothing depends on it.
	other.want("1", semaphore.Release{Holder: "big", Cost: semaphore.SomeInt(100)})
	other.want("0", release("unknown"))
	a.equal(other.reply.NextCall < 0, true)
	a.equal(wakeUpsOfA(), 1)
	a.want("")
	a.equal(a.reply.NextCall, 90*time.Millisecond)

	// The first waiter leaves.
	a.equal(wakeUpsOfB(), 0)
	a.want("!nil 1", semaphore.Cancel{Holder: "x"})
	a.equal(wakeUpsOfB(), 1)
	b.want("")
	b.equal(b.reply.NextCall, 90*time.Millisecond)

	// The waiter is held up by the capacity, so its server has no timer when a pause begins.
	other.do(semaphore.Resize{Capacity: semaphore.SomeInt(0)})
	b.advance(time.Second)
	b.want("")
	other.do(semaphore.Pause{Duration: 100 * time.Millisecond}, semaphore.Resize{Capacity: semaphore.SomeInt(1)})
	a.equal(wakeUpsOfB(), 1)
}

func TestPacedQueueOutlivesTheServerOfItsFirstWaiter(t *testing.T) {
	a, b := setup(t, 9)
	a.do(withRate(9, semaphore.NewRate(1, 200*time.Millisecond, 0)), acquire("x"), wait("of the dead server"))
	b.want("Queued", wait("y"))

	b.equal(b.reply.NextCall, 250*time.Millisecond)
	b.advance(b.reply.NextCall)
	b.want("")
	b.equal(b.reply.NextCall, 200*time.Millisecond)
	b.advance(b.reply.NextCall)
	b.want("!y@2")
}

func TestRevokeRefundsTheCostButNotTheRate(t *testing.T) {
	a, _ := setup(t, 9)
	a.do(withRate(9, semaphore.NewRate(1, time.Second, 0)), withBudget(9, semaphore.NewBudget(100, time.Hour, 100)))
	a.want("x@0", waitWithCost("x", 60))
	a.want("1 nil", Revoke{Holder: "x", Ticket: a.tickets}, acquire("y"))
	a.equal(a.reply.Results[1].RetryAfter, time.Second)
	info := a.info()
	a.equal([]int64{info.BudgetAvailable, info.Counters.CostTotal, info.Counters.GrantsImmediate}, []int64{100, 0, 0})
}

func TestWaitThatEndsLearnsWhyAndWhenToRetry(t *testing.T) {
	a, b := setup(t, 1)
	b.want("60000 Queued Queued", semaphore.Pause{Duration: time.Minute}, wait("x"), wait("y"))
	leave := Leave{Holder: "y", Ticket: b.tickets}
	a.want("1", semaphore.Cancel{Holder: "x"})
	a.advance(time.Second)
	b.want("!nil nil", leave)
	for _, result := range b.reply.Results {
		b.equal(result.RetryAfter, 59*time.Second)
		b.equal(result.WaitReason, semaphore.WaitPause)
	}

	// A retry before that time waits, even if it returns to the head of the queue.
	b.want("Queued", wait("y"))
	b.want("nil", b.hangUp("y"))
	a.want("nil Queued", acquire("y"), wait("y"))
}

func TestClockThatGoesBackNeitherFillsNorFreezesABucket(t *testing.T) {
	a, _ := setup(t, 9)
	a.do(withRate(9, semaphore.NewRate(1, time.Second, 0)), acquire("x"))
	a.advance(-time.Hour)
	a.want("nil", acquire("y"))
	a.advance(1001 * time.Millisecond)
	a.want("y@1 nil", acquire("y"), acquire("z"))
}

func TestBucketsAtTheEndsOfTheirRanges(t *testing.T) {
	const most = semaphore.MaxAmount
	a, _ := setup(t, 9)
	a.do(withBudget(9, semaphore.NewBudget(most, semaphore.MaxPeriod, most)), waitWithCost("x", 1), waitWithCost("y", most))
	a.want("1", semaphore.Release{Holder: "x", Cost: semaphore.SomeInt(1 << 62)})
	a.do(resize(9)) // the budget stays the same, and so does its debt
	a.equal(a.info().BudgetAvailable, int64(-most))
	a.equal(a.info().NextStart.Round(time.Second), semaphore.MaxPeriod)

	// Frequent calls must not round the gain of a slow bucket away.
	a.do(withBudget(9, semaphore.NewBudget(0, 0, 0)), withRate(9, semaphore.NewRate(1, semaphore.MaxPeriod, 0)), acquire("z"))
	for range 100 {
		a.advance(100 * time.Microsecond)
		a.do()
	}
	a.equal((semaphore.MaxPeriod - a.info().NextStart).Round(5*time.Millisecond), 10*time.Millisecond)
}

func TestBurstAndDebtAreLimitedAsInClusterMode(t *testing.T) {
	const (
		most = semaphore.MaxAmount
		day  = 24 * time.Hour
	)
	a, _ := setup(t, 9)
	a.do(withBudget(9, semaphore.NewBudget(1, day, most)))
	a.equal(a.info().BudgetAvailable, int64(100*365))

	a.do(withBudget(9, semaphore.NewBudget(most, day, 1)), waitWithCost("x", most), withBudget(9, semaphore.NewBudget(1, day, 1)))
	a.equal(a.info().NextStart, day)
}

func TestNewPeriodOrAmountAppliesAtOnce(t *testing.T) {
	a, _ := setup(t, 9)
	a.do(withRate(9, semaphore.NewRate(1, time.Hour, 0)), acquire("x"))
	a.equal(a.do(withRate(9, semaphore.NewRate(1, time.Second, 0)), acquire("y"))[1].RetryAfter, time.Second)

	a, _ = setup(t, 9)
	a.do(withBudget(9, semaphore.NewBudget(50, time.Second/2, 100)))
	a.do(withBudget(9, semaphore.NewBudget(100, time.Second, 100)), waitWithCost("x", 80))
	a.equal(a.info().BudgetAvailable, int64(20))

	// A default burst follows the amount.
	a, _ = setup(t, 9)
	a.do(withBudget(9, semaphore.NewBudget(100, time.Second, 0)))
	a.do(withBudget(9, semaphore.OptionalRate{Set: true, Amount: 1000, Period: time.Second}))
	a.equal(a.info().Settings.Budget.Burst, int64(50))
}

func TestIdleWaitsForThePauseAndTheBuckets(t *testing.T) {
	for _, restriction := range []any{
		semaphore.Pause{Duration: time.Minute},
		withRate(1, semaphore.NewRate(1, time.Minute, 0)),
		withBudget(1, semaphore.NewBudget(1, time.Minute, 5)),
	} {
		a, _ := setup(t, 1)
		idle := semaphore.Resize{Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{Idle: semaphore.Some(time.Second)}}
		a.do(idle, restriction, acquire("x"), release("x"))
		a.advance(59 * time.Second)
		a.want("0", Maintain{})
		a.advance(2 * time.Second)
		a.want("nil", Maintain{})
		a.want("nil x@0 1 y@0", semaphore.Create{Capacity: 1}, acquire("x"), release("x"), acquire("y"))
	}
}

func TestThrottleBelongsToItsSemaphoreAndLeavesNothing(t *testing.T) {
	a, _ := setup(t, 2)
	other := a.server("a")
	other.session = other.caller.NewSession("other")
	a.do(withRate(2, semaphore.NewRate(1, time.Hour, 0)), semaphore.Pause{Duration: time.Second})
	other.want("nil x@0 y@1", semaphore.Create{Capacity: 2}, acquire("x"), acquire("y"))
	wantNoThrottle := func(key string) {
		t.Helper()
		state := a.raw("HGET", key, StateField).(string)
		if field := regexp.MustCompile(`throttled|rate|\w+_us`).FindString(state); field != "" {
			t.Errorf("%s has the field %s", key, field)
		}
	}
	wantNoThrottle("other:meta")

	a.advance(time.Second)
	a.do(withRate(2, semaphore.NewRate(0, 0, 0)))
	wantNoThrottle("k:meta")
}

func TestNewSemaphoreStartsWithAFullBucket(t *testing.T) {
	a, _ := setup(t, 1)
	create := semaphore.Create{Capacity: 1, Settings: semaphore.Settings{Rate: semaphore.NewRate(1, time.Hour, 0)}}
	for range 2 {
		a.want("1 nil x@0", semaphore.Delete{Force: true}, create, acquire("x"))
	}
}

func TestFailedCallLeavesNoThrottleToTheNextSemaphore(t *testing.T) {
	a, _ := setup(t, 1)
	other := a.server("a")
	other.session = other.caller.NewSession("other")
	other.do(semaphore.Create{}, withBudget(1, semaphore.NewBudget(100, time.Hour, 100)))
	a.equal(other.info().BudgetAvailable, int64(100))
	a.raw("SET", "other:holders", "not a ZSET")
	a.equal(a.info().BudgetAvailable, int64(0))

	_, err := other.send(other.nextCall(acquire("x")))
	a.equal(redis.HasErrorPrefix(err, "WRONGTYPE"), true)
	a.equal(a.info().BudgetAvailable, int64(0))
}

func TestRawClientsBypassTheThrottle(t *testing.T) {
	a, _ := setup(t, 2)
	a.do(withBudget(2, semaphore.NewBudget(100, time.Hour, 100)), semaphore.Pause{Duration: time.Hour})
	a.rawAcquire("raw", "inf")
	a.raw("LMOVE", "k:permits", "k:reserved", "RIGHT", "LEFT")

	// The queue cannot use a permit, so it neither keeps nor reserves one.
	a.want("Queued", wait("x"))
	a.equal(a.reply.RawClients, false)
	a.wantPermits(1, 1)

	a.want("1", semaphore.Release{Holder: "raw", Cost: semaphore.SomeInt(30)})
	a.equal(a.info().BudgetAvailable, int64(70))
}

func TestCostIsKeptWithAGrantOfSeveralPermits(t *testing.T) {
	a, _ := setup(t, 3)
	a.do(withBudget(3, semaphore.NewBudget(100, time.Hour, 100)), semaphore.Acquire{Holder: "x", Permits: 3, Cost: 60})
	g := a.grant(semaphore.Acquire{Holder: "x", Permits: 3, Cost: 5, NewToken: true})
	a.equal(g.Slots, []semaphore.Range{{First: 0, Last: 2}})
	a.want("30000 1", semaphore.Renew{Holder: "x"}, semaphore.Release{Holder: "x", Cost: semaphore.SomeInt(10)})
	a.equal(a.info().BudgetAvailable, int64(90))
}

func TestWaitersThatTieKeepTheirOrderAndAreListedOnce(t *testing.T) {
	a, _ := setup(t, 0)
	a.do(wait("back"))
	a.do(a.hangUp("back"), wait("z"), wait("y"), wait("x"))
	a.advance(time.Second)
	a.do(waitWithPriority("c", time.Second), waitWithPriority("b", time.Second), waitWithPriority("a", time.Second))
	a.do(waitWithPriority("first", time.Minute), wait("back"), wait("last"))

	var listed []string
	for cursor := uint64(0); listed == nil || (cursor != 0 && len(listed) < 99); {
		page := a.do(semaphore.Waiters{Cursor: cursor, Count: 1})[0].Value.(*semaphore.WaiterPage)
		listed = append(listed, page.Rows[0].Holder)
		cursor = page.Next
	}
	a.equal(fmt.Sprint(listed), "[first c z y x b a back last]")
	a.equal(a.info().OldestWait, time.Second)
}

func TestOldestWaitIsRightOrUnknown(t *testing.T) {
	a, _ := setup(t, 0)
	oldest := func() time.Duration { return a.complete(semaphore.Inspect{})[0].Value.(*semaphore.Info).OldestWait }
	a.complete(wait("overtaken"))
	a.advance(time.Second)
	a.complete(numbered(999, func(holder string) any { return waitWithPriority(holder, time.Hour) })...)
	a.complete(numbered(1500, func(holder string) any { return wait("later " + holder) })...)
	a.advance(time.Second)
	a.equal(oldest(), 2*time.Second)

	a.complete(waitWithPriority("one too many", time.Hour))
	a.equal(oldest(), semaphore.UnknownAge)

	a.complete(semaphore.Cancel{Holder: "overtaken"})
	a.equal(oldest(), time.Second)
}
