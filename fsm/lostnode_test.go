package fsm

import (
	"reflect"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// withDisconnectedWaiter returns a node where "a" holds the only permit until 100 ms. "b" is a waiter of the
// lost process 2, with a grace period until 50 ms.
func withDisconnectedWaiter(t *testing.T) *node {
	t.Helper()
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, ms(100), 0)))
	n.process = 2
	wantQueued(t, n.at(0, acquire("b", 1, ms(500), time.Minute)))
	n.process = 1
	n.disconnect(0, 2, ms(50))
	if info := n.info(0, "k"); info.Waiters != 1 || info.LostNodeWaiters != 1 {
		t.Fatalf("got %d waiters and %d disconnected, want 1 and 1", info.Waiters, info.LostNodeWaiters)
	}
	return n
}

func TestDisconnectedWaiterKeepsItsPlaceForTheGrace(t *testing.T) {
	n := withDisconnectedWaiter(t)
	n.at(10, acquire("c", 1, 0, time.Minute))
	n.at(49)
	if info := n.info(49, "k"); info.Waiters != 2 {
		t.Fatalf("got %d waiters, want 2", info.Waiters)
	}
	n.at(50)
	if info := n.info(50, "k"); info.Waiters != 1 || info.LostNodeWaiters != 0 {
		t.Errorf("got %d waiters and %d disconnected, want 1 and 0", info.Waiters, info.LostNodeWaiters)
	}
}

func TestAcquireOfTheSameHolderTakesTheDisconnectedPlace(t *testing.T) {
	n := withDisconnectedWaiter(t)
	n.at(10, acquire("c", 1, 0, time.Minute))
	wantQueued(t, n.at(40, acquire("b", 1, ms(500), time.Minute)))
	n.at(60)
	if info := n.info(60, "k"); info.Waiters != 2 || info.LostNodeWaiters != 0 {
		t.Fatalf("got %d waiters and %d disconnected, want 2 and 0", info.Waiters, info.LostNodeWaiters)
	}
	n.at(100)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Fatalf("got grants to %v, want b", got)
	}
	n.at(200)
	if info := n.info(200, "k"); info.Holders != 1 {
		t.Errorf("got %d holders, want the grant to stay", info.Holders)
	}
}

func TestGrantToADisconnectedWaiterIsRevokedAfterTheGrace(t *testing.T) {
	n := withDisconnectedWaiter(t)
	n.at(10, release("a"))
	if info := n.info(10, "k"); info.Holders != 1 || info.Counters.GrantsWaited != 1 {
		t.Fatalf("got %+v, want the disconnected waiter granted", info)
	}
	n.at(50)
	info := n.info(50, "k")
	if info.Holders != 0 || info.Available != 1 || info.Counters.GrantsWaited != 0 || info.Counters.Expirations != 0 {
		t.Errorf("got %+v, want the grant undone", info)
	}
}

func TestGrantToADisconnectedWaiterStaysIfItsHolderReturns(t *testing.T) {
	for name, request := range map[string]semaphore.Request{
		"replay":    acquire("b", 1, 0, 0),
		"renew":     semaphore.Renew{Key: "k", Holder: "b"},
		"new token": semaphore.Acquire{Key: "k", Holder: "b", Permits: 1, NewToken: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := withDisconnectedWaiter(t)
			n.at(10, release("a"))
			n.at(20, request)
			n.at(400)
			if info := n.info(400, "k"); info.Holders != 1 {
				t.Errorf("got %d holders, want 1", info.Holders)
			}
		})
	}
}

func TestGrantBeforeTheDisconnectStays(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.process = 2
	n.grant(n.at(0, acquire("b", 1, ms(500), 0)))
	n.disconnect(1, 2, ms(50))
	n.at(499)
	if info := n.info(499, "k"); info.Holders != 1 {
		t.Errorf("got %d holders, want 1", info.Holders)
	}
}

func TestWaiterWithAGeneratedHolderLeavesWithItsNode(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 2})
	n.grant(n.at(0, acquire("a", 1, ms(500), 0)))
	n.process = 2
	large := acquire("generated", 2, 0, time.Minute)
	large.GeneratedHolder = true
	n.at(0, large)
	n.process = 1
	n.at(0, acquire("c", 1, 0, time.Minute))
	n.disconnect(1, 2, ms(50))
	if info := n.info(1, "k"); info.Waiters != 0 || info.Holders != 2 {
		t.Errorf("got %d waiters and %d holders, want c granted after the waiter before it left", info.Waiters, info.Holders)
	}
}

func TestWaitOfADisconnectedWaiterEndsBeforeTheGrace(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 0})
	n.process = 2
	n.at(0, acquire("b", 1, 0, ms(20)))
	n.disconnect(0, 2, ms(50))
	n.at(20)
	if info := n.info(20, "k"); info.Waiters != 0 || len(n.events) != 0 {
		t.Errorf("got %d waiters and %+v, want b gone without an event", info.Waiters, n.events)
	}
}

// declaredLost returns a node that has wrongly declared process 2 lost, and the Resume for its waiter "b".
// "c" waits behind "b".
func declaredLost(t *testing.T) (*node, Resume) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.at(0, acquire("a", 1, 0, 0))
	b := acquire("b", 1, 0, ms(500))
	n.process = 2
	wantQueued(t, n.at(0, b))
	ticket := n.last
	n.process = 1
	n.disconnect(0, 2, ms(50))
	wantQueued(t, n.at(0, acquire("c", 1, 0, time.Minute)))
	n.process = 2
	return n, Resume{b, ticket}
}

func TestResumeKeepsThePlace(t *testing.T) {
	n, b := declaredLost(t)
	wantQueued(t, n.at(10, b))
	n.at(20, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "b" || n.events[0].Ticket != b.Ticket {
		t.Errorf("got %+v, want b granted under its old ticket", n.events)
	}
}

func TestRepeatedResumeChangesNothing(t *testing.T) {
	n, b := declaredLost(t)
	wantQueued(t, n.at(10, b))
	before := n.info(20, "k")
	wantQueued(t, n.at(20, b))
	if after := n.info(20, "k"); !reflect.DeepEqual(after, before) {
		t.Errorf("got %+v, want %+v", after, before)
	}
	n.at(30, release("a"))
	first := n.grant(n.at(30, b))
	if again := n.grant(n.at(30, b)); !reflect.DeepEqual(again, first) || again.Ticket != b.Ticket {
		t.Errorf("got %+v, want %+v once more", again, first)
	}
}

func TestResumeGetsTheGrantThatWasMadeMeanwhile(t *testing.T) {
	n, b := declaredLost(t)
	n.at(10, release("a"))
	if got := n.granted(); len(got) != 0 {
		t.Fatalf("got grants to %v, want no event for a disconnected waiter", got)
	}
	if g := n.grant(n.at(20, b)); g.Replayed {
		t.Errorf("got %+v, want a grant that is not replayed", g)
	}
	n.at(60)
	if info := n.info(60, "k"); info.Holders != 1 || info.LostNodeWaiters != 0 {
		t.Errorf("got %+v, want the grant to stay", info)
	}
}

func TestResumeIsSupersededByANewerWaiter(t *testing.T) {
	n, b := declaredLost(t)
	n.process = 3
	wantQueued(t, n.at(10, acquire("b", 1, 0, ms(500))))
	n.process = 2
	wantCode(t, n.at(20, b), semaphore.CodeSuperseded)
}

func TestResumeAfterTheGraceIsUncertain(t *testing.T) {
	n, b := declaredLost(t)
	wantCode(t, n.at(60, b), semaphore.CodeUncertain)
	n.at(70, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "c" {
		t.Errorf("got grants to %v, want c", got)
	}
}

func TestResumeOfAGeneratedHolderWaitsAgainAtTheEnd(t *testing.T) {
	n, b := declaredLost(t)
	b.GeneratedHolder = true
	wantQueued(t, n.at(60, b))
	n.at(70, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "c" {
		t.Errorf("got grants to %v, want c", got)
	}
}

func TestResumeOfACancelledWaitIsUncertain(t *testing.T) {
	n, b := declaredLost(t)
	n.at(10, semaphore.Cancel{Key: "k", Holder: "b"})
	wantCode(t, n.at(20, b), semaphore.CodeUncertain)
	if info := n.info(20, "k"); info.Waiters != 1 {
		t.Errorf("got %d waiters, want c alone", info.Waiters)
	}
}

func TestResumeDoesNotCreateADeletedSemaphore(t *testing.T) {
	n, b := declaredLost(t)
	b.Create, b.Capacity = true, 1
	n.at(10, semaphore.Delete{Key: "k", Force: true})
	wantCode(t, n.at(20, b), semaphore.CodeNoSem)
}

func TestResumeIsSupersededByANewerGrant(t *testing.T) {
	n, b := declaredLost(t)
	n.process = 3
	wantQueued(t, n.at(10, acquire("b", 1, 0, ms(500))))
	n.at(12, release("a"))
	n.process = 2
	wantCode(t, n.at(20, b), semaphore.CodeSuperseded)
}
