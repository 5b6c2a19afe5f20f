package script

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

var recipeSeeds = flag.Uint64("recipe-seeds", 10, "run each case with raw clients for this many seeds")

// The commands of the List and ZSET recipe run one at a time, between the calls. Raw clients remove only holders that have
// expired, because a ZREM of a live one can leave the same keys as a loss.
func TestRecipeAgainstRandomSchedules(t *testing.T) {
	f := newFixture(t)
	for name, cleanUp := range map[string]func(*fleet){"reaper": (*fleet).reap, "top-up": (*fleet).topUp} {
		for _, capacity := range []int64{1, 2, 8} {
			for seed := range *recipeSeeds {
				t.Run(fmt.Sprintf("%s capacity=%d seed=%d", name, capacity, seed), func(t *testing.T) {
					f.TB = t
					f.raw("FLUSHALL")
					mixed := &fleet{
						server:   f.server("a"),
						random:   rand.New(rand.NewPCG(seed, 1)),
						capacity: capacity,
						jobs:     map[string]job{},
						rawJobs:  map[string]time.Time{},
					}
					mixed.run(cleanUp)
				})
			}
		}
	}
}

// fleet is a mix of semserver's clients and raw clients. A client that is not picked before its lease ends has crashed.
type fleet struct {
	*server
	random   *rand.Rand
	capacity int64
	jobs     map[string]job       // semserver's clients that are working
	rawJobs  map[string]time.Time // raw clients that are working, and the ends of their leases
	popped   int64                // raw clients between BRPOP and ZADD
}

func (f *fleet) run(cleanUp func(*fleet)) {
	create := semaphore.Create{Capacity: f.capacity}
	if f.random.IntN(3) == 0 {
		create.Settings.Quarantine = semaphore.Some(time.Second)
	}
	f.execute(create)

	for step := range 300 {
		f.advance(100 * time.Millisecond)
		maps.DeleteFunc(f.jobs, func(_ string, j job) bool { return j.ends.Before(f.now) })
		maps.DeleteFunc(f.rawJobs, func(_ string, ends time.Time) bool { return ends.Before(f.now) })

		switch n := f.random.IntN(18); {
		case n < 7:
			f.stepClient(fmt.Sprint(f.random.IntN(6)))
		case n < 15:
			f.stepRawClient(fmt.Sprint("raw", step))
		case n < 17:
			cleanUp(f)
		default:
			f.execute(Maintain{})
			if f.popped == 0 { // the real reconciler also waits until no raw client is between BRPOP and ZADD
				f.execute(Replenish{All: true})
			}
		}

		if total := f.stored() + f.popped; total > f.capacity {
			f.Fatalf("after step %d, there are %d permits", step, total)
		}
	}

	f.advance(time.Minute)
	f.execute(Replenish{All: true})
	f.execute(Maintain{}) // raw holders can hide stale records until they have expired
	f.wantPermits(f.capacity, 0)
	f.equal(f.raw("EXISTS", "k:grants", "k:slots", "k:leases"), int64(0))
}

// stored returns how many permits are in the List and the ZSET.
func (f *fleet) stored() int64 {
	return f.raw("LLEN", "k:permits").(int64) + f.raw("ZCARD", "k:holders").(int64)
}

// execute fails if the request takes the keys for damaged.
func (f *fleet) execute(request any) any { return f.complete(request)[0].Value }

func (f *fleet) stepClient(holder string) {
	running, isRunning := f.jobs[holder]
	switch n := f.random.IntN(4); {
	case !isRunning:
		f.tryAcquire(holder)
	case n == 0:
		delete(f.jobs, holder)
		f.equal(f.execute(semaphore.Release{Holder: holder, Token: running.grant.Token}), semaphore.Number(1))
	case n == 1:
		lease := running.grant.Lease
		f.equal(f.execute(semaphore.Renew{Holder: holder, Token: running.grant.Token}), semaphore.Number(lease.Milliseconds()))
		f.jobs[holder] = job{running.grant, f.now.Add(lease)}
	}
}

func (f *fleet) tryAcquire(holder string) {
	request := semaphore.Acquire{Holder: holder, Permits: 1, Lease: time.Duration(1+f.random.IntN(3)) * time.Second}
	if holder == "5" && f.capacity > 2 {
		request.Permits = 2
	}
	grant, granted := f.execute(request).(*semaphore.Grant)
	if !granted {
		if f.raw("LLEN", "k:permits").(int64) >= request.Permits {
			f.Fatalf("%s was refused a free permit", holder)
		}
		return
	}
	f.jobs[holder] = job{grant, f.now.Add(grant.Lease)}

	slots := slotsOf(f.jobs)
	rawClients := int64(len(f.rawJobs)) + f.popped
	if hasDuplicates(slots) || int64(len(slots))+rawClients > f.capacity {
		f.Fatalf("after the grant to %s, the slots %v are in use beside %d raw clients", holder, slots, rawClients)
	}
}

// stepRawClient sends the next command of a raw client: its BRPOP, its ZADD as newHolder, or its release.
func (f *fleet) stepRawClient(newHolder string) {
	switch n := f.random.IntN(3); {
	case n == 0:
		permit := f.raw("RPOP", "k:permits")
		if permit != nil {
			f.popped++
		}
	case n == 1 && f.popped > 0:
		f.popped--
		f.rawJobs[newHolder] = f.now.Add(3 * time.Second)
		f.raw("ZADD", "k:holders", f.rawJobs[newHolder].UnixMilli(), newHolder)
	case n == 2 && len(f.rawJobs) > 0:
		holder := slices.Min(slices.Collect(maps.Keys(f.rawJobs)))
		delete(f.rawJobs, holder)
		f.rawRelease(holder)
	}
}

// reap returns the permit of each expired holder.
func (f *fleet) reap() {
	for _, member := range f.raw("ZRANGEBYSCORE", "k:holders", "-inf", f.now.UnixMilli()-1).([]any) {
		f.rawRelease(member.(string))
	}
}

// topUp removes the expired holders, and fills the List up to the capacity. That adds a permit too many if a client is
// between BRPOP and ZADD, even without semserver. So it does not run then.
func (f *fleet) topUp() {
	if f.popped > 0 {
		return
	}
	f.raw("ZREMRANGEBYSCORE", "k:holders", "-inf", f.now.UnixMilli()-1)
	for range f.capacity - f.stored() {
		f.raw("RPUSH", "k:permits", "p")
	}
}
