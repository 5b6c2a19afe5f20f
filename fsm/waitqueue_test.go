package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestOneReleaseWakesOneOfManyWaiters(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	for i := range 500 {
		wantQueued(t, n.at(1, acquire(string(rune('A'+i/26))+string(rune('a'+i%26)), 1, 0, time.Minute)))
	}
	n.at(2, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "Aa" {
		t.Errorf("got grants to %v, want Aa alone", got)
	}
}

func TestTimedOutWaiterGetsNoPermit(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, ms(50)))
	n.at(0, acquire("c", 1, 0, ms(5000)))
	n.at(50)
	if len(n.events) != 1 || n.events[0].Reply != refusedForCapacity {
		t.Fatalf("got %+v, want nil for b", n.events)
	}
	n.at(60, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "c" {
		t.Errorf("got grants to %v, want c", got)
	}
}

func TestTimeoutNamesTheLimitThatAppliedAtItsDeadline(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 5, Settings: semaphore.Settings{Rate: semaphore.NewRate(1, ms(100), 1)}})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, ms(99)))
	n.at(101) // by now, the rate would allow a grant
	if len(n.events) != 1 || n.events[0].Reply != (semaphore.Reply{WaitReason: semaphore.WaitRate}) {
		t.Errorf("got %+v, want nil because of the rate", n.events)
	}
}

func TestSmallRequestDoesNotOvertakeLargeOne(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 3})
	for _, holder := range []string{"x", "y", "z"} {
		n.grant(n.at(0, acquire(holder, 1, 0, 0)))
	}
	n.at(0, acquire("large", 3, 0, time.Minute))
	n.at(0, acquire("small", 1, 0, time.Minute))
	n.at(1, release("x"))
	n.at(1, release("y"))
	if len(n.events) != 0 {
		t.Fatalf("got %+v, want no grant yet", n.events)
	}
	wantNil(t, n.at(1, acquire("now", 1, 0, 0)))
	n.at(1, release("z"))
	if got := n.granted(); len(got) != 1 || got[0] != "large" {
		t.Errorf("got grants to %v, want large", got)
	}
}

func TestQueueLengthIsLimited(t *testing.T) {
	n := newNode(t)
	n.limits.MaxWaiters, n.limits.MaxWaitersAll = 2, 3
	n.at(0, semaphore.Create{Key: "k", Capacity: 0}, semaphore.Create{Key: "k2", Capacity: 0})
	wantQueued(t, n.at(0, acquire("a", 1, 0, time.Minute)))
	wantQueued(t, n.at(0, acquire("b", 1, 0, time.Minute)))
	wantCode(t, n.at(0, acquire("c", 1, 0, time.Minute)), semaphore.CodeQueueFull)
	elsewhere := func(holder string) semaphore.Acquire {
		return semaphore.Acquire{Key: "k2", Holder: holder, Permits: 1, Wait: time.Minute}
	}
	wantQueued(t, n.at(0, elsewhere("a")))
	wantCode(t, n.at(0, elsewhere("b")), semaphore.CodeQueueFull)
	wantQueued(t, n.at(0, acquire("b", 1, 0, time.Minute)))
}

func TestTenThousandWaitersAreServedInOrder(t *testing.T) {
	const waiters = 10_000
	s := New()
	applyAll(t, s, 0, semaphore.Create{Key: "k", Capacity: 1}, acquire("-1", 1, time.Hour, 0))
	var all []semaphore.Request
	for i := range waiters {
		all = append(all, acquire(fmt.Sprint(i), 1, time.Hour, time.Minute))
	}
	applyAll(t, s, 0, all...)
	for i := -1; i < waiters-1; i++ {
		out, err := rewind(s).Apply(entryOf(1, release(fmt.Sprint(i))), testTerm, wantAll)
		if err != nil {
			t.Fatal(err)
		}
		if len(out.Events) != 1 || out.Events[0].Reply.Value.(*semaphore.Grant).Holder != fmt.Sprint(i+1) {
			t.Fatalf("got %+v after releasing %d, want one grant to the next", out.Events, i)
		}
	}
	if err := s.check(); err != nil {
		t.Error(err)
	}
}
