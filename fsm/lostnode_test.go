package fsm

import (
	"fmt"
	"reflect"
	"slices"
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

// withWaitersOfTwoNodes returns a node where "a" holds the only permit. "b" waits through process 2, and "c" waits behind
// it through process 1.
func withWaitersOfTwoNodes(t *testing.T) *node {
	t.Helper()
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.process = 2
	wantQueued(t, n.at(0, acquire("b", 1, 0, time.Minute)))
	n.process = 1
	wantQueued(t, n.at(0, acquire("c", 1, 0, time.Minute)))
	return n
}

// pausedBySuspect is withWaitersOfTwoNodes after process 2 has become a suspect, and "a" has released its permit.
func pausedBySuspect(t *testing.T) *node {
	t.Helper()
	n := withWaitersOfTwoNodes(t)
	n.suspect(2)
	n.at(0, release("a"))
	n.wantGranted()
	return n
}

func (n *node) suspect(process uint64) Result {
	n.t.Helper()
	e := NewEntry(NewestVersion, testTerm)
	e.Suspect(process)
	return n.apply(e.Seal(n.s.Now(), n.wall))
}

// startTerm makes a process the leader.
func (n *node) startTerm(process uint64) Result {
	n.t.Helper()
	return n.apply(EncodeTermStart(TermStart{NewestVersion, testTerm, nodeOf(process), process, testGrace}))
}

// connect connects a process of the node on which process 2 runs.
func (n *node) connect(ms int64, process uint64) Result {
	n.t.Helper()
	e := NewEntry(NewestVersion, testTerm)
	e.Connect(nodeOf(2), process, testGrace)
	return n.apply(e.Seal(Time(ms*1000), n.wall))
}

// wantGranted checks the holders that the latest entry has reported grants for.
func (n *node) wantGranted(want ...string) {
	n.t.Helper()
	if got := n.granted(); !slices.Equal(got, want) {
		n.t.Fatalf("got grants to %v, want %v", got, want)
	}
}

func TestQueuePausesWhenASuspicionBegins(t *testing.T) {
	for name, begin := range map[string]func(*node) Result{
		"the stream ends": func(n *node) Result { return n.suspect(2) },
		"a term starts":   func(n *node) Result { return n.startTerm(1) },
	} {
		t.Run(name, func(t *testing.T) {
			n := withWaitersOfTwoNodes(t)
			if lost := begin(n).Disconnected; len(lost) != 0 {
				t.Errorf("got the lost processes %v, want none", lost)
			}

			n.at(10, release("a"))
			wantNil(t, n.at(10, acquire("newcomer", 1, 0, 0)))
			if info := n.info(900, "k"); info.Holders != 0 || info.Waiters != 2 || info.LostNodeWaiters != 0 {
				t.Errorf("got %+v, want no holder, and 2 waiters that are not disconnected", info)
			}
		})
	}
}

func TestWaiterAheadOfASuspectGetsItsGrant(t *testing.T) {
	n := withWaitersOfTwoNodes(t)
	n.startTerm(2)

	n.process = 2
	n.at(20, release("a"))
	n.wantGranted("b")
	n.at(30, release("b"))
	n.wantGranted()
}

func TestSuspectThatConnectsGetsItsGrant(t *testing.T) {
	n := pausedBySuspect(t)
	if lost := n.connect(10, 2).Disconnected; len(lost) != 0 {
		t.Errorf("got the lost processes %v, want none", lost)
	}
	n.wantGranted("b")
}

func TestSuspectThatBecomesTheLeaderGetsItsGrant(t *testing.T) {
	n := pausedBySuspect(t)
	n.startTerm(2)
	if !hasBacklog(n.s) {
		t.Error("no entry is due, so the queue stays paused")
	}
	n.apply(NewEntry(NewestVersion, testTerm).Seal(10_000, 0))
	n.wantGranted("b")
}

func hasBacklog(s *State) bool {
	next, ok := s.NextDeadline()
	return ok && next <= s.Now()
}

func TestQueueGoesOnAfterTheGraceWhenASuspectIsLost(t *testing.T) {
	for name, lose := range map[string]func(*node){
		"it is declared lost": func(n *node) { n.disconnect(0, 2, testGrace) },
		"its node restarts":   func(n *node) { n.connect(0, 3) },
		"its node is removed": func(n *node) { n.s.SetNodes([]string{nodeOf(1)}) },
	} {
		t.Run(name, func(t *testing.T) {
			n := pausedBySuspect(t)
			lose(n)
			if info := n.info(0, "k"); info.Holders != 1 || info.Waiters != 1 {
				t.Fatalf("got %+v, want the permit kept for b", info)
			}
			n.at(testGrace.Milliseconds())
			n.wantGranted("c")
		})
	}
}

func TestLostProcessIsNoSuspect(t *testing.T) {
	n := withWaitersOfTwoNodes(t)
	n.suspect(2)
	n.disconnect(0, 2, testGrace)
	if n.s.findSession(2).suspected {
		t.Error("the lost process is still a suspect")
	}
}

func TestQueueGoesOnWhenTheSuspectsWaiterLeaves(t *testing.T) {
	n := pausedBySuspect(t)
	n.at(10, semaphore.Cancel{Key: "k", Holder: "b"})
	if info := n.info(10, "k"); info.Holders != 1 || info.Waiters != 0 {
		t.Errorf("got %+v, want c granted", info)
	}
}

func TestSuspectsWaiterGetsItsGrantThroughAnotherNode(t *testing.T) {
	n := pausedBySuspect(t)
	n.at(10, acquire("b", 1, 0, time.Minute))
	last := n.events[len(n.events)-1]
	if _, granted := last.Reply.Value.(*semaphore.Grant); !granted || last.Ticket != n.last {
		t.Errorf("got %+v, want a grant for the repeated request", last)
	}
}

func TestSuspicionAndItsEndSurviveASnapshot(t *testing.T) {
	n := pausedBySuspect(t)
	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
	n.at(10, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(2)})
	n.wantGranted()

	n.startTerm(2) // ends the suspicion, but leaves the grant to the next entry
	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
	n.at(20)
	n.wantGranted("b", "c")
}

// The sweep removes such waiters one by one, and each removal lets the next one have its turn.
func TestWaitersWhoseGraceIsOverUseNoGrantOfARate(t *testing.T) {
	const allowance = 10
	for name, generated := range map[string]bool{"generated holders": true, "named holders": false} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			hourly := semaphore.Settings{Rate: semaphore.NewRate(allowance, time.Hour, allowance)}
			n.at(0, semaphore.Create{Key: "k", Capacity: 1, Settings: hourly})
			n.grant(n.at(0, acquire("a", 1, 0, 0)))
			n.process = 2
			for i := range allowance {
				request := acquire(fmt.Sprint("dead", i), 1, 0, time.Minute)
				request.GeneratedHolder = generated
				wantQueued(t, n.at(0, request))
			}
			n.process = 1
			wantQueued(t, n.at(0, acquire("c", 1, 0, time.Minute)))

			n.suspect(2)
			n.at(0, release("a"))
			n.disconnect(0, 2, testGrace)

			n.at(testGrace.Milliseconds())
			wantNumber(t, n.at(100, release("c")), 1)
		})
	}
}
