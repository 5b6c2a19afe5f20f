package redisold

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// together has each run done by a client of its own, all at the same time, and returns the replies.
func (b *bubble) together(runs ...[]semaphore.Request) [][]semaphore.Reply {
	replies := make([][]semaphore.Reply, len(runs))
	var clients sync.WaitGroup
	for i, run := range runs {
		replies[i] = make([]semaphore.Reply, len(run))
		clients.Go(func() { b.core.do(testKey, run, replies[i]) })
	}
	clients.Wait()
	return replies
}

// abreast is how many calls there have been at once since the last time.
func (b *fakeBooks) atOnce() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() { b.most = 0 }()
	return b.most
}

// runs are those of acquires, by as many clients.
func (b *bubble) runs(clients, each int) [][]semaphore.Request {
	runs := make([][]semaphore.Request, clients)
	for i := range runs {
		for k := range each {
			runs[i] = append(runs[i], b.ask(name(i*each+k), 0))
		}
	}
	return runs
}

func TestACrowdKeepsRedisAtWork(t *testing.T) {
	for _, c := range []struct{ clients, each, want int }{{worthOverlap, 1, 1}, {4 * maxOps, 1, 2}, {50, 16, 2}} {
		inBubble(t, 1000, func(b *bubble) {
			b.books.atOnce()
			b.together(b.runs(c.clients, c.each)...)
			if got := b.books.atOnce(); got != c.want {
				t.Errorf("calls at once for %d clients with %d requests each: got %d, want %d", c.clients, c.each, got, c.want)
			}
		})
	}
}

// Nobody comes after the first of the two calls, who would have the second one looked at.
func TestACrowdThatHasGatheredIsServedByTwoCallsAtOnce(t *testing.T) {
	inBubble(t, 2*maxOps+1, func(b *bubble) {
		b.books.set(once(refused))
		var first sync.WaitGroup
		first.Go(func() { b.grant("first") })
		time.Sleep(restFor / 2) // it is to be made again
		b.books.atOnce()
		b.together(b.runs(2*maxOps, 1)...)
		first.Wait()
		if got := b.books.atOnce(); got != 2 {
			t.Errorf("calls at once after a rest: got %d, want 2", got)
		}
	})
}

// Those who come while a call is away share the next one, unless that is worth a call beside it.
func TestACallGoesBesideOneThatIsNoLarger(t *testing.T) {
	for _, c := range []struct{ away, come, want int }{{maxOps, worthOverlap, 1}, {worthOverlap, worthOverlap, 2}, {maxOps, maxOps, 2}} {
		inBubble(t, 2*maxOps, func(b *bubble) {
			run := b.runs(1, c.away+c.come)[0]
			b.books.atOnce()
			var later sync.WaitGroup
			later.Go(func() {
				time.Sleep(b.books.latency / 2)
				b.together(run[c.away:])
			})
			b.together(run[:c.away])
			later.Wait()
			if got := b.books.atOnce(); got != c.want {
				t.Errorf("calls at once for %d requests that come during a call with %d: got %d, want %d", c.come, c.away, got, c.want)
			}
		})
	}
}

// A call is not made early for those whom it cannot take along.
func TestTheSecondCallIsAsLargeAsItsReason(t *testing.T) {
	inBubble(t, 3*maxOps, func(b *bubble) {
		runs := b.runs(2*maxOps, 1)
		runs[maxOps+worthOverlap] = []semaphore.Request{semaphore.Release{Key: testKey, Holder: name(0)}}
		b.books.atOnce()
		var later sync.WaitGroup
		for i, run := range runs[maxOps:] {
			later.Go(func() {
				time.Sleep(b.books.latency/2 + time.Duration(i)) // in this order
				b.together(run)
			})
		}
		b.together(slices.Concat(runs[:maxOps]...))
		later.Wait()
		if got := b.books.atOnce(); got != 1 {
			t.Errorf("calls at once where only %d requests are free: got %d, want 1", worthOverlap, got)
		}
	})
}

func TestWhatALostCallReleasedIsKnownAfterTheNextOne(t *testing.T) {
	inBubble(t, 2*maxOps, func(b *bubble) {
		b.together(b.runs(1, maxOps)...)
		var releases, acquires []semaphore.Request
		for i := range maxOps {
			releases = append(releases, semaphore.Release{Key: testKey, Holder: name(i)})
			acquires = append(acquires, b.ask(name(maxOps+i), 0))
		}
		b.books.set(once(lostReply))
		b.books.atOnce()
		var second sync.WaitGroup
		second.Go(func() {
			time.Sleep(b.books.latency / 2)
			b.together(acquires)
		})
		for i, r := range b.together(releases)[0] {
			if r.Value != semaphore.Number(1) {
				t.Fatalf("release of %s: got %v, %v, want 1", name(i), r.Value, r.Err)
			}
		}
		second.Wait()
		if got := b.books.atOnce(); got != 2 {
			t.Errorf("calls at once: got %d, want 2", got)
		}
	})
}

func TestACallSplitsNoRunThatFitsIntoOne(t *testing.T) {
	a, b := &errand{}, &errand{}
	d := &desk{queue: []*item{{errand: a}, {errand: a}, {errand: b}, {errand: b}, {}, {}}}
	for most, want := range []int{0, 1, 2, 2, 4, 5, 6} {
		if got := d.entire(most); got != want {
			t.Errorf("at most %d: got %d, want %d", most, got, want)
		}
	}
}

func TestCallsOverlapOnlyWhereNeitherDependsOnTheOther(t *testing.T) {
	for name, second := range map[string][]semaphore.Request{
		"one holder":  {semaphore.Release{Key: testKey, Holder: "a"}},
		"may wait":    {semaphore.Acquire{Key: testKey, Holder: "b", Permits: 1, Lease: time.Minute, Wait: time.Hour}},
		"other kinds": {semaphore.Inspect{Key: testKey}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 2, func(b *bubble) {
				b.change(func(o *office) { o.crowd = 1 })
				b.books.atOnce()
				var first sync.WaitGroup
				first.Go(func() { b.grant("a") })
				time.Sleep(b.books.latency / 2)
				b.together(second)
				first.Wait()
				if got := b.books.atOnce(); got != 1 {
					t.Errorf("calls at once: got %d, want 1", got)
				}
			})
		})
	}
}

func TestTheRequestsOfOneClientAreNotSpreadOverCallsThatOverlap(t *testing.T) {
	inBubble(t, 4*maxOps, func(b *bubble) {
		b.change(func(o *office) { o.crowd = 1 })
		var run []semaphore.Request
		for i := range 2*maxOps + 10 {
			run = append(run, b.ask(name(i), 0))
		}
		b.books.atOnce()
		b.together(run)
		if got := b.books.atOnce(); got != 1 {
			t.Errorf("calls at once for one client: got %d, want 1", got)
		}
	})
}

func TestAClientIsServedInItsOrderWhereACallIsMadeAgainBesideAnother(t *testing.T) {
	inBubble(t, maxOps+1, func(b *bubble) {
		b.together(b.runs(1, maxOps)...)
		var run []semaphore.Request // more than one call takes: the second part needs what the first gives back
		for i := range maxOps {
			run = append(run, semaphore.Release{Key: testKey, Holder: name(i)})
		}
		for i := range maxOps - 1 {
			run = append(run, b.ask(name(maxOps+i), 0))
		}
		b.books.set(once(tooLate))
		b.books.mu.Lock()
		b.books.lag = func() time.Duration {
			if b.books.calls == 2 {
				return soon / 2 // this one is still under way when the first is made again
			}
			return time.Millisecond
		}
		b.books.mu.Unlock()
		var first sync.WaitGroup
		first.Go(func() { b.grant("first") })
		time.Sleep(time.Millisecond / 2)
		for i, r := range b.together(run)[0][maxOps:] {
			if _, ok := r.Value.(*semaphore.Grant); !ok {
				t.Fatalf("acquire %d behind the releases: got %v, %v, want a grant", i+1, r.Value, r.Err)
			}
		}
		first.Wait()
	})
}

// TestCallsThatOverlapLoseAndLeakNothing has clients acquire and release while calls overlap, overtake each other, and
// are refused, delayed and lost, and looks whether the books and what clients were told agree.
func TestCallsThatOverlapLoseAndLeakNothing(t *testing.T) {
	overlapped := 0
	for seed := range uint64(300) {
		inBubble(t, 5, func(b *bubble) {
			dice := rand.New(rand.NewPCG(seed, 3)) // used under the lock of the books
			b.change(func(o *office) { o.crowd = 1 })
			b.books.mu.Lock()
			b.books.lag = func() time.Duration { return time.Duration(dice.Int64N(int64(3 * time.Millisecond))) }
			b.books.mu.Unlock()
			b.books.set(func(int) fault {
				if dice.IntN(5) > 0 {
					return none
				}
				return fault(dice.IntN(8))
			})
			var clients sync.WaitGroup
			for n := range 8 {
				c := newRandomClient(t, b.do, testKey, name(n), seed, 20*time.Millisecond)
				clients.Go(func() {
					for i := range 12 {
						c.holder = fmt.Sprint(name(n), ".", i)
						c.pause(2 * time.Millisecond)
						c.comeAndGo(b)
					}
				})
			}
			clients.Wait()
			b.books.set(nil)
			time.Sleep(10 * time.Second) // what was uncertain is given back
			b.held(0)
			b.nothingLeft()
			if b.books.atOnce() > 1 {
				overlapped++
			}
		})
		if t.Failed() {
			t.Fatalf("with seed %d", seed)
		}
	}
	if overlapped < 200 {
		t.Errorf("calls overlapped with %d of 300 seeds, want most", overlapped)
	}
}

// comeAndGo acquires and releases, sometimes by one run.
func (c *randomClient) comeAndGo(b *bubble) {
	acquire := semaphore.Acquire{Key: c.key, Holder: c.holder, Permits: 1, Lease: time.Hour}
	if c.dice.IntN(2) == 0 {
		if r := c.do(acquire); r.Value != nil {
			c.giveBack()
		}
		return
	}
	replies := b.together([]semaphore.Request{acquire, semaphore.Release{Key: c.key, Holder: c.holder}})[0]
	switch {
	case replies[0].Value == nil: // it may have been granted, and released, by a call whose reply was lost
	case replies[1].Err != nil:
		c.giveBack()
	case replies[1].Value != semaphore.Number(1):
		c.Errorf("%s: release in one run with the grant: got %v, want 1", c.holder, replies[1].Value)
	}
}
