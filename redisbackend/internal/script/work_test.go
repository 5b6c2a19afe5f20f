package script

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// many is large enough that handling this many holders or waiters in one call exceeds maxWork.
const many = 12_000

// The limits for one call, as counted by workMeter. A value takes Redis about half a microsecond.
const (
	maxWork                 = 40_000
	maxWorkWithoutAdmission = 2000
)

// workMeter counts the values that a call passes to Redis's commands and gets back. Elements of the List count a
// quarter, because they are cheaper. The function "most_work" returns the highest count since it was last called.
const workMeter = `
local work, most_work = 0, 0
local function size(value)
  if type(value) ~= 'table' then
    return 1
  end
  return #value + size(value[2])
end
local function metered_call(command, ...)
  local reply = redis.call(command, ...)
  if command == 'HGET' and select(2, ...) == 'state:1' then
    work = 0 -- near the start of each call
  end
  work = work + select('#', ...) / (command == 'RPUSH' and 4 or 1) + size(reply)
  most_work = math.max(most_work, work)
  return reply
end
redis.register_function('most_work', function()
  local result = most_work
  most_work = 0
  return result
end)
`

func (f *fixture) meterWork() {
	firstLine, code, _ := strings.Cut(f.source(), "\n")
	f.raw("FUNCTION", "LOAD", "REPLACE", firstLine+workMeter+strings.ReplaceAll(code, "redis.call", "metered_call"))
}

func (f *fixture) wantWorkAtMost(limit int64) {
	f.Helper()
	work := f.raw("FCALL", "most_work", 0).(int64)
	f.Logf("the largest call has moved %d values", work)
	if work > limit {
		f.Errorf("that is more than %d", limit)
	}
}

// numbered returns n requests, for the holders "0", "1" and so on.
func numbered[R any](n int, request func(holder string) R) []any {
	requests := make([]any, n)
	for i := range requests {
		requests[i] = request(fmt.Sprint(i))
	}
	return requests
}

func repeated(request any) []any { return slices.Repeat([]any{request}, semaphore.MaxBatch) }

func acquireMost(holder string) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Permits: MaxPermits}
}

func TestWorkPerCallIsBounded(t *testing.T) {
	takeAll := func(a, _ *server) { a.complete(numbered(many, acquire)...) }
	takeAllInLargeGrants := func(a, _ *server) {
		a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(5 * many)})
		a.complete(numbered(5*many/MaxPermits, acquireMost)...)
	}
	queueAtB := func(a, b *server) {
		a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(0)})
		b.complete(numbered(many, wait)...)
	}
	// HSCAN returns all of a compact Hash, whatever its COUNT. Valkey's pages are larger than COUNT for any Hash.
	takeAllInOnePage := func(a, b *server) {
		a.raw("CONFIG", "SET", "hash-max-listpack-value", 1<<20)
		takeAllInLargeGrants(a, b)
		a.equal(a.raw("OBJECT", "ENCODING", "k:grants"), "listpack")
	}
	rawReleaseAndAcquire := func(a, _ *server) {
		for _, holder := range []string{"7", "8", "9"} {
			a.rawRelease(holder)
		}
		for _, result := range a.complete(acquire("x"), acquire("y"), acquire("z")) {
			a.equal(result.Value.(*semaphore.Grant).Slot() < a.info().Capacity, true)
		}
	}
	expire := func(a, _ *server) {
		a.advance(time.Minute)
		a.equal(a.complete(semaphore.Inspect{})[0].Value.(*semaphore.Info).InUse, int64(0))
	}
	loseGrants := func(a, b *server) {
		known := a.read()
		a.raw("UNLINK", "k:grants")
		a.persist(known, semaphore.Inspect{})
		a.equal(a.raw("HLEN", "k:grants"), int64(len(known.sightings)))
		expire(a, b)
	}
	loseHolders := func(a, b *server) {
		a.raw("UNLINK", "k:holders")
		info := a.persist(noCopy, Replenish{All: true}, semaphore.Inspect{})[1].Value.(*semaphore.Info)
		a.equal(info.InUse, info.Capacity)
		expire(a, b)
		a.wantPermits(info.Capacity, 0)
	}
	loseExpiredHolders := func(a, _ *server) {
		a.raw("UNLINK", "k:holders")
		a.advance(time.Minute)
		a.persist(noCopy, Replenish{All: true})
		a.wantPermits(a.info().Capacity, 0)
	}
	flushAndRestore := func(a, _ *server) {
		inUse := a.info().InUse
		known := a.read()
		a.raw("FLUSHDB")
		a.restore(known)
		a.equal(a.complete(semaphore.Inspect{})[0].Value.(*semaphore.Info).InUse, inUse)
	}
	restoreDeletion := func(a, _ *server) {
		restart := a.snapshot()
		a.advance(time.Second)
		a.complete(semaphore.Delete{Force: true})
		known := a.read()
		restart()
		a.meterWork()
		a.restore(known)
		a.want("NOSEM", semaphore.Inspect{})
	}

	for _, tt := range []struct {
		name           string
		prepare, cause func(a, b *server)
	}{
		{"raw release", takeAll, rawReleaseAndAcquire},
		{"raw release with a waiter", takeAll, func(a, _ *server) {
			a.want("Queued", wait("x"))
			a.rawRelease("7")
			a.complete()
			a.equal(a.grant(acquire("x")).Slot(), int64(7))
		}},
		{"raw release of a large grant", takeAllInLargeGrants, rawReleaseAndAcquire},
		{"raw release of the last large grant in a page", takeAllInOnePage, func(a, _ *server) {
			a.rawRelease(fmt.Sprint(5*many/MaxPermits - 1))
			a.complete(Replenish{All: true})
			a.wantPermits(MaxPermits, 5*many-MaxPermits)
		}},
		{"lost grants", takeAll, loseGrants},
		{"lost large grants", takeAllInLargeGrants, loseGrants},
		{"lost holders", takeAll, loseHolders},
		{"lost holders of large grants", takeAllInOnePage, loseHolders},
		{"lost holders that have expired", takeAll, loseExpiredHolders},
		{"lost large holders that have expired", takeAllInOnePage, loseExpiredHolders},
		{"restore", takeAll, flushAndRestore},
		{"restore of large grants", takeAllInLargeGrants, flushAndRestore},
		{"restore of a deletion", takeAll, restoreDeletion},
		{"leases expire together", takeAll, expire},
		{"large leases expire together", takeAllInLargeGrants, expire},
		{"listings", takeAll, func(a, _ *server) {
			a.complete(repeated(semaphore.Holders{Count: semaphore.MaxCount})[:20]...)
			a.complete(repeated(semaphore.Inspect{})...)
		}},
		{"listings of many large grants", func(a, _ *server) {
			a.complete(resize(5 * many))
			for i := range 500 {
				a.complete(semaphore.Acquire{Holder: fmt.Sprint(i), Permits: 5 * many / 500})
				a.advance(time.Millisecond)
			}
		}, func(a, _ *server) {
			a.complete(repeated(semaphore.Holders{Count: 1})[:20]...)
			a.complete(repeated(semaphore.Holders{Count: semaphore.MaxCount})[:20]...)
		}},
		{"SEM.INFO with many permits in quarantine", takeAllInLargeGrants, func(a, b *server) {
			a.do(withQuarantine(time.Hour))
			expire(a, b)
			a.complete(repeated(semaphore.Inspect{})...)
		}},
		{"listing after raw releases of large grants", takeAllInLargeGrants, func(a, _ *server) {
			for i := range 5 * many / MaxPermits {
				a.rawRelease(fmt.Sprint(i))
			}
			a.complete(semaphore.Inspect{}, semaphore.Holders{Count: semaphore.MaxCount}, Replenish{All: true})
			a.wantPermits(5*many, 0)
		}},
		{"largest capacity", func(_, _ *server) {}, func(a, _ *server) {
			a.complete(semaphore.Delete{}, semaphore.Create{Capacity: MaxCapacity})
			a.wantPermits(MaxCapacity, 0)
		}},
		{"largest resizes", func(_, _ *server) {}, func(a, _ *server) {
			for _, capacity := range []int64{0, MaxCapacity, 0} {
				a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(capacity)})
				a.wantPermits(capacity, 0)
			}
		}},
		{"long queue is deleted", queueAtB, func(a, _ *server) {
			a.complete(semaphore.Delete{Force: true})
			a.wantQueue()
		}},
		{"long queue disconnects", queueAtB, func(a, b *server) {
			ticket := b.tickets - many
			b.complete(numbered(many, func(holder string) Leave {
				ticket++
				return Leave{Holder: holder, Ticket: ticket, KeepPosition: true}
			})...)
			a.equal(a.raw("ZCARD", "k:absent"), int64(many))

			a.advance(6 * time.Second)
			a.complete(Maintain{})
			a.equal(a.raw("HLEN", "k:waiters"), int64(0))
		}},
		{"queue of another server is granted", queueAtB, func(a, b *server) {
			a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(many)})
			granted := 0
			for range many {
				a.complete()
				granted += len(b.do())
				if granted == many {
					break
				}
			}
			a.equal(granted, many)
		}},
		{"large waiters of another server are granted", func(a, b *server) {
			a.complete(resize(0))
			b.complete(numbered(30, func(holder string) any { return waitFor(MaxPermits, holder) })...)
		}, func(a, b *server) {
			a.complete(resize(30 * MaxPermits))
			a.advance(time.Millisecond) // so that the delivery starts the leases again
			b.complete()
		}},
		{"priorities tie with a long queue", queueAtB, func(a, _ *server) {
			a.advance(time.Second)
			a.complete(numbered(2*MaxOps, func(holder string) any { return waitWithPriority("urgent "+holder, time.Second) })...)
			a.complete(numbered(2*MaxOps, func(holder string) any { return waitWithPriority("first "+holder, time.Hour) })...)
			a.complete(repeated(semaphore.Inspect{})...)
			a.complete(repeated(semaphore.Waiters{Count: semaphore.MaxCount})[:20]...)
		}},
		{"pause of a long queue ends", func(a, _ *server) {
			a.complete(semaphore.Pause{Duration: time.Hour})
			a.complete(numbered(many/2, wait)...)
		}, func(a, _ *server) {
			a.complete(semaphore.Pause{})
			a.equal(a.info().Holders, int64(many/2))
		}},
		{"server dies with undelivered grants", queueAtB, func(a, _ *server) {
			a.complete(semaphore.Resize{Capacity: semaphore.SomeInt(many)})
			a.advance(time.Second)
			a.do() // shows that Redis has not stalled
			for range 2 {
				a.advance(6 * time.Second)
				a.complete(Maintain{})
			}
			a.wantPermits(many, 0)
			a.equal(a.raw("HLEN", "k:waiters"), int64(0))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a, b := setup(t, many)
			tt.prepare(a, b)
			a.meterWork()
			tt.cause(a, b)
			a.wantWorkAtMost(maxWork)
		})
	}
}

func TestLargeRequestWaitsForAdmission(t *testing.T) {
	a, _ := setup(t, many)
	a.complete(append(numbered(1000, acquire), acquireMost("large"))...)
	a.meterWork()
	a.call.Admitted = false
	wantDeferred := func(request any) {
		t.Helper()
		a.want("", request)
		a.equal(a.reply.Unfinished, true)
	}

	wantDeferred(acquireMost("new"))
	wantDeferred(acquireMost(strings.Repeat("h", semaphore.MaxName)))
	wantDeferred(release("large"))
	wantDeferred(semaphore.Renew{Holder: "large"})
	wantDeferred(semaphore.Holders{Count: semaphore.MaxCount})
	wantDeferred(semaphore.Resize{Capacity: semaphore.SomeInt(MaxCapacity)})
	wantDeferred(semaphore.Delete{Force: true})
	a.raw("DEL", "k:permits")
	wantDeferred(Replenish{All: true})
	a.advance(time.Minute)
	wantDeferred(semaphore.Inspect{})
	a.raw("FLUSHALL")
	wantDeferred(semaphore.Create{Capacity: MaxCapacity})
	wantDeferred(semaphore.Acquire{Holder: "x", Permits: 1, Create: true, Capacity: MaxCapacity})
	wantDeferred(semaphore.Reconcile{Adopt: true, Capacity: MaxCapacity})
	a.want("x@0 30000 1", semaphore.Acquire{Holder: "x", Permits: 1, Create: true, Capacity: 100}, semaphore.Renew{Holder: "x"}, release("x"))
	wantDeferred(withCapacity("x", MaxCapacity))
	a.wantWorkAtMost(maxWorkWithoutAdmission)
}

func TestLargeWaiterWaitsForAdmission(t *testing.T) {
	for _, waiter := range []semaphore.Acquire{
		waitFor(MaxPermits, "large"),
		{Holder: "large", Permits: MaxPermits / 100, Wait: time.Hour, Create: true, Capacity: MaxCapacity},
	} {
		a := newFixture(t).server("a")
		a.want("x@0 1 1000 Queued", withCapacity("x", MaxPermits), release("x"), semaphore.Pause{Duration: time.Second}, waiter)
		a.advance(time.Second)
		a.call.Admitted = false
		a.want("")
		a.equal(a.reply.Unfinished, true)
		a.call.Admitted = true
		a.want("!large@0")
	}
}

func TestLibraryDoesNotGrowWithDistinctRequests(t *testing.T) {
	a, _ := setup(t, 1)
	const kilobytes = "redis.register_function('kilobytes', function() collectgarbage() return collectgarbage('count') end)"
	a.raw("FUNCTION", "LOAD", "REPLACE", a.source()+kilobytes)
	before := a.raw("FCALL", "kilobytes", 0).(int64)
	a.complete(numbered(5000, func(holder string) any { return semaphore.Release{Holder: holder, Owner: holder} })...)

	// To remember all these requests, it would need over 1,000 KB.
	if growth := a.raw("FCALL", "kilobytes", 0).(int64) - before; growth > 500 {
		t.Errorf("the library has grown by %d KB", growth)
	}
}

func TestPageOfLongTextsEndsEarly(t *testing.T) {
	const rows = 400
	a, _ := setup(t, rows)
	a.complete(numbered(2*rows, func(holder string) semaphore.Acquire {
		long := fmt.Sprintf("%0*s", semaphore.MaxName, holder)
		return semaphore.Acquire{Holder: long, Label: long, Permits: 1, Wait: time.Hour}
	})...)

	results := a.complete(semaphore.Holders{Count: semaphore.MaxCount}, semaphore.Waiters{Count: semaphore.MaxCount})
	holders := results[0].Value.(*semaphore.HolderPage)
	waiters := results[1].Value.(*semaphore.WaiterPage)
	a.equal([]int{len(holders.Rows), len(waiters.Rows)}, []int{200, 200})

	results = a.complete(semaphore.Holders{Cursor: holders.Next, Count: 1}, semaphore.Waiters{Cursor: waiters.Next, Count: 1})
	a.equal(strings.TrimLeft(results[0].Value.(*semaphore.HolderPage).Rows[0].Holder, "0"), "200")
	a.equal(strings.TrimLeft(results[1].Value.(*semaphore.WaiterPage).Rows[0].Holder, "0"), "600")
}

func TestHolderRenewsDuringABacklog(t *testing.T) {
	a, _ := setup(t, 2000)
	a.do(semaphore.Acquire{Holder: "x", Permits: 1, Lease: time.Hour})
	a.complete(numbered(1999, acquire)...)
	a.advance(time.Minute)
	a.want("3600000", semaphore.Renew{Holder: "x"}, semaphore.Inspect{})
	a.equal(a.reply.Unfinished, true)
}

func TestRemovedExtraPermitStillCountsAsHeld(t *testing.T) {
	a, _ := setup(t, 2)
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 2})
	a.rawRelease(a.raw("ZRANGE", "k:holders", 0, 0).([]any)[0].(string))
	a.equal(a.info().InUse, int64(2))
	a.equal(a.complete(acquire("y"))[0].Value, nil)
	a.want("1 y@0", release("x"), acquire("y"))
	a.wantPermits(1, 1)
}

func TestManyRemovedExtraPermitsAreAllPutBack(t *testing.T) {
	const holders = 600
	a, _ := setup(t, 2*holders)
	a.complete(numbered(holders, func(holder string) any { return semaphore.Acquire{Holder: holder, Permits: 2} })...)
	a.raw("ZREMRANGEBYRANK", "k:holders", 0, holders-1)
	a.complete()
	a.wantPermits(0, 2*holders)
}
