package semtest

import (
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// concurrencyCases cover many clients at once.
func concurrencyCases() []testCase {
	return []testCase{
		{"ManyClientsNeverExceedCapacity", manyClientsNeverExceedCapacity},
		{"ResizesAndResetsFailNoRequest", resizesAndResetsFailNoRequest},
		{"RandomClientsLoseNoPermits", randomClientsLoseNoPermits},
		{"LongQueueIsServedInOrder", longQueueIsServedInOrder},
	}
}

// observer tracks slots and tokens from the replies that clients receive.
type observer struct {
	mu     sync.Mutex
	slots  map[int64]string
	tokens map[int64]string
	faults []string
}

func newObserver() *observer {
	return &observer{slots: map[int64]string{}, tokens: map[int64]string{}}
}

// enter records a grant. Call it after the reply has arrived.
func (o *observer) enter(g *semaphore.Grant, capacity int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if other, used := o.tokens[g.Token]; used {
		o.fault("token %d was given to %s and %s", g.Token, other, g.Holder)
	}
	o.tokens[g.Token] = g.Holder
	for _, span := range g.Slots {
		for slot := span.First; slot <= span.Last; slot++ {
			if other, taken := o.slots[slot]; taken || slot >= capacity {
				o.fault("slot %d of %d went to both %s and %q", slot, capacity, g.Holder, other)
			}
			o.slots[slot] = g.Holder
		}
	}
}

// exit records that a grant is about to be released.
func (o *observer) exit(g *semaphore.Grant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, span := range g.Slots {
		for slot := span.First; slot <= span.Last; slot++ {
			delete(o.slots, slot)
		}
	}
}

func (o *observer) fault(format string, args ...any) {
	o.faults = append(o.faults, fmt.Sprintf(format, args...))
}

func manyClientsNeverExceedCapacity(s *sem) {
	const capacity = 5
	s.create(capacity)
	s.runManyClients(capacity, func(client int) semaphore.Acquire { return semaphore.Acquire{Permits: 1 + int64(client%3)} })
	equal(s, "capacity", s.info().Capacity, capacity)
}

func resizesAndResetsFailNoRequest(s *sem) {
	const capacity = 5
	s.create(capacity)
	s.runManyClients(capacity, func(client int) semaphore.Acquire {
		switch client {
		case 0:
			s.resize(2)
		case 1:
			s.reset()
		}
		return withCapacity("", capacity)
	})
}

// runManyClients lets clients acquire and release at once. Each calls next for its next request.
func (s *sem) runManyClients(capacity int64, next func(client int) semaphore.Acquire) {
	const clients, rounds = 20, 40
	watch := newObserver()
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			for round := range rounds {
				r := s.request(next(c))
				r.Holder, r.Lease, r.Wait = fmt.Sprint(c, "-", round), long, long
				reply := s.do(r)
				if w, waits := reply.Value.(*semaphore.Waiting); waits {
					reply = s.newWaiter(r, w).outcome()
				}
				g, ok := reply.Value.(*semaphore.Grant)
				if !ok {
					s.Errorf("%s got %v, %v, want a grant", r.Holder, reply.Value, reply.Err)
					return
				}
				watch.enter(g, capacity)
				runtime.Gosched()
				watch.exit(g)
				s.release(r.Holder)
			}
		})
	}
	all.Wait()
	for _, fault := range watch.faults {
		s.Error(fault)
	}
	equal(s, "grants", len(watch.tokens), clients*rounds)
	i := s.info()
	s.wantUsage(0, i.Capacity, 0)
	equal(s, "grants counted", i.Counters.GrantsImmediate+i.Counters.GrantsWaited, clients*rounds)
	equal(s, "releases counted", i.Counters.Releases, clients*rounds)
}

// randomClientsLoseNoPermits checks that all permits are free after random requests, once all leases have
// expired.
func randomClientsLoseNoPermits(s *sem) {
	const capacity, clients, steps = 4, 12, 120
	s.create(capacity)
	seed := rand.Uint64()
	s.Logf("seed %d", seed)
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(c)))
			for range steps {
				s.randomRequest(random)
			}
		})
	}
	all.Wait()
	s.awaitUsage(0, capacity, 0)
	equal(s, "holders", s.info().Holders, 0)
}

func (s *sem) randomRequest(random *rand.Rand) {
	holder := fmt.Sprint("h", random.IntN(15))
	switch random.IntN(6) {
	case 0:
		s.release(holder)
	case 1:
		s.cancel(holder)
	case 2:
		s.renew(holder, time.Duration(1+random.IntN(30))*time.Millisecond)
	default:
		r := s.request(semaphore.Acquire{
			Holder: holder, Permits: 1 + random.Int64N(3), NewToken: random.IntN(4) == 0,
			Lease: time.Duration(1+random.IntN(60)) * time.Millisecond, Wait: time.Duration(random.IntN(30)) * time.Millisecond,
		})
		s.finishRandomly(s.do(r), random)
	}
}

// finishRandomly waits for the outcome of an Acquire. Sometimes it cancels the wait or revokes the grant.
func (s *sem) finishRandomly(reply semaphore.Reply, random *rand.Rand) {
	if w, waits := reply.Value.(*semaphore.Waiting); waits {
		if random.IntN(3) == 0 {
			w.Cancel()
		}
		select {
		case reply = <-Done(w):
		case <-time.After(timeout):
			s.Errorf("no reply within %v", timeout)
			return
		}
	}
	if g, granted := reply.Value.(*semaphore.Grant); granted && g.Revocable() && random.IntN(4) == 0 {
		s.backend.Revoke(s.key, g, false)
	}
}

// longQueueIsServedInOrder passes one permit through a long queue.
func longQueueIsServedInOrder(s *sem) {
	s.create(1)
	last := s.grant(semaphore.Acquire{Holder: "a", Lease: long}) // longer than it takes to fill the queue
	queue := s.enqueue(500)
	for _, w := range queue {
		equal(s, "release", s.release(last.Holder), 1)
		g := w.granted()
		s.wantLargerToken(last, g)
		last = g
	}
	equal(s, "grants to waiters", s.info().Counters.GrantsWaited, int64(len(queue)))
}

// tenThousandWaitsLeaveNothingBehind fills the queue to its limit and empties it again.
func tenThousandWaitsLeaveNothingBehind(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a", Lease: semaphore.Persist})
	before := s.countGoroutines()

	n := Limits().MaxWaiters
	queue := make([]*waiter, n)
	const clients = 100
	var all sync.WaitGroup
	for c := range clients {
		all.Go(func() {
			for i := c; i < n; i += clients {
				r := s.request(semaphore.Acquire{Holder: fmt.Sprint("w", i), Wait: long})
				if w, waits := s.do(r).Value.(*semaphore.Waiting); waits {
					queue[i] = s.newWaiter(r, w)
				}
			}
		})
	}
	all.Wait()
	s.wantUsage(1, 0, int64(n))
	s.wantRejected(semaphore.CodeQueueFull, s.request(semaphore.Acquire{Holder: "one too many", Wait: long}))
	s.wantNoPermit(semaphore.Acquire{Holder: "not waiting"})

	for _, w := range queue {
		w.Cancel()
	}
	for _, w := range queue {
		w.wantNoPermit()
	}
	s.wantUsage(1, 0, 0)
	testutil.Await(s, func() error {
		if now := s.countGoroutines(); now > before+10 {
			return fmt.Errorf("goroutines: got %d, want about %d", now, before)
		}
		return nil
	})
	equal(s, "release", s.release("a"), 1)
	s.wantUsage(0, 1, 0)
}

// countGoroutines counts the goroutines of this backend and its cases. Other tests may run in the same process,
// so it counts only those with the label that RunWithin has set.
func (s *sem) countGoroutines() int {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		s.Fatal(err)
	}

	// After the header, each paragraph is a number of goroutines, followed by their labels and their stack.
	_, paragraphs, _ := strings.Cut(profile.String(), "\n")
	label := fmt.Sprintf("%q:%q", "contract", path.Dir(s.Name()))
	total := 0
	for paragraph := range strings.SplitSeq(paragraphs, "\n\n") {
		if !strings.Contains(paragraph, label) {
			continue
		}
		var count int
		if _, err := fmt.Sscan(paragraph, &count); err != nil {
			s.Fatalf("parse the goroutine profile: %v", err)
		}
		total += count
	}

	if total == 0 {
		s.Fatalf("no goroutine has the label %s, not even this one", label)
	}
	return total
}

// serialCases count goroutines, so they cannot run in parallel.
func serialCases() []testCase {
	return []testCase{
		{"TenThousandWaitsLeaveNothingBehind", tenThousandWaitsLeaveNothingBehind},
		{"FullQueueEvictsTheOldestAbsentHolder", fullQueueEvictsTheOldestAbsentHolder},
	}
}
