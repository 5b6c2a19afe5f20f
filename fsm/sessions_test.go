package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// afterRelease returns a node where process 1 has released holder "a" with request number 3, and process 2
// has then acquired under the same holder.
func afterRelease(t *testing.T) *node {
	t.Helper()
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.at(0, acquire("a", 1, 0, 0))
	wantNumber(t, n.at(0, release("a")), 1)
	n.process = 2
	n.at(0, acquire("a", 1, 0, 0))
	return n
}

// send applies an entry with batches.
func (n *node) send(batches ...[]byte) Result {
	n.t.Helper()
	b := NewEntry(NewestVersion, testTerm)
	for _, batch := range batches {
		b.Add(batch)
	}
	return n.apply(b.Seal(n.s.Now(), 0))
}

func TestRepeatedBatchIsSkipped(t *testing.T) {
	n := afterRelease(t)
	got := n.send(batchOf(1, 3, n.limits, release("a")))
	if len(got.Batches) != 0 || len(got.Missing) != 0 {
		t.Errorf("got %+v, want nothing", got)
	}
	if info := n.info(0, "k"); info.Holders != 1 {
		t.Errorf("got %d holders, want the release to take effect only once", info.Holders)
	}
}

func TestBatchAfterAGapIsRefused(t *testing.T) {
	n := afterRelease(t)
	got := n.send(batchOf(1, 5, n.limits, release("a")), batchOf(1, 6, n.limits, release("a")))
	if len(got.Batches) != 0 || !slices.Equal(got.Missing, []uint64{1}) {
		t.Errorf("got %+v, want an earlier batch of process 1 missing", got)
	}
	if session, ok := n.s.Session(1); !ok || session != (Session{nodeOf(1), 1, 4}) {
		t.Errorf("got %+v, want 4 to be next", session)
	}
	got = n.send(batchOf(1, 4, n.limits, Noop{}), batchOf(1, 5, n.limits, release("a")))
	if len(got.Batches) != 2 || len(got.Missing) != 0 || got.Batches[1].Replies[0].Value != yes().Value {
		t.Errorf("got %+v, want both applied in order", got)
	}
}

// TestAbandonedRequestsRunAtMostOnce sends a release again as a Noop, because its caller has given up.
func TestAbandonedRequestsRunAtMostOnce(t *testing.T) {
	given, original := []semaphore.Request{Noop{}, Noop{}}, []semaphore.Request{release("a"), Noop{}}
	for name, order := range map[string][2][]semaphore.Request{
		"the original was late": {given, original},
		"the original ran":      {original, given},
	} {
		t.Run(name, func(t *testing.T) {
			n := afterRelease(t)
			first := n.send(batchOf(1, 4, n.limits, order[0]...))
			second := n.send(batchOf(1, 4, n.limits, order[1]...))
			if len(first.Batches) != 1 || len(second.Batches) != 0 {
				t.Errorf("got %+v and %+v, want the first one applied alone", first, second)
			}
		})
	}
}

func TestNewProcessReplacesTheSession(t *testing.T) {
	n := afterRelease(t)
	n.process = 1
	wantQueued(t, n.at(0, acquire("w", 1, 0, time.Hour)))
	b := NewEntry(NewestVersion, testTerm)
	b.Add(batchOf(1, 5, n.limits, release("a"))) // late, of the process that has ended
	b.Add(batchOf(9, 1, n.limits, Noop{}))
	b.Connect(nodeOf(1), 9, ms(50))
	got := n.apply(b.Seal(0, 0))
	if !slices.Equal(got.Disconnected, []uint64{1}) || !slices.Equal(got.Missing, []uint64{1}) || len(got.Batches) != 1 {
		t.Errorf("got %+v, want process 1 disconnected and its batch refused", got)
	}
	if _, ok := n.s.Session(1); ok {
		t.Error("the old process still has a session")
	}
	want := []Session{{nodeOf(1), 9, 2}, {nodeOf(2), 2, 2}}
	if got := n.s.Sessions(); !slices.Equal(got, want) {
		t.Errorf("got sessions %+v, want %+v", got, want)
	}
	if info := n.info(0, "k"); info.Waiters != 1 || info.LostNodeWaiters != 1 {
		t.Errorf("got %+v, want the waiter disconnected", info)
	}
}

func TestDisconnectKeepsTheSession(t *testing.T) {
	n := afterRelease(t)
	n.disconnect(0, 1, time.Minute)
	if got := n.send(batchOf(1, 3, n.limits, release("a"))); len(got.Batches) != 0 || len(got.Missing) != 0 {
		t.Errorf("got %+v, want the repetition skipped", got)
	}
}

func TestTermStartConnectsTheLeader(t *testing.T) {
	n := afterRelease(t)
	n.process = 1
	wantQueued(t, n.at(0, acquire("w", 1, 0, time.Hour)))
	start := TermStart{Version: NewestVersion, Term: testTerm, Node: nodeOf(1), Process: 9, Grace: ms(50)}
	got := n.apply(EncodeTermStart(start))
	if got.TermStart == nil || *got.TermStart != start || !slices.Equal(got.Disconnected, []uint64{1}) {
		t.Errorf("got %+v, want %+v and process 1 disconnected", got, start)
	}
	before := n.s.Sessions()
	if got := n.apply(EncodeTermStart(start)); len(got.Disconnected) != 0 || !slices.Equal(n.s.Sessions(), before) {
		t.Errorf("got %+v, want the session confirmed", got)
	}
}

func TestEntryOfAnotherTermIsStale(t *testing.T) {
	n := newNode(t)
	before := snapshotOf(t, n.s)
	b := NewEntry(NewestVersion, testTerm-1)
	b.Connect("n", 1, 0)
	b.Add(batchOf(1, 1, n.limits, semaphore.Create{Key: "k", Capacity: 1}))
	for _, entry := range [][]byte{b.Seal(99, 99), EncodeTermStart(TermStart{Version: NewestVersion, Term: testTerm - 1, Node: "n", Process: 4})} {
		if got := n.apply(entry); !reflect.DeepEqual(got, Result{Stale: true}) {
			t.Errorf("got %+v, want only that it is stale", got)
		}
	}
	if !bytes.Equal(before, snapshotOf(t, n.s)) {
		t.Error("a stale entry changed the state")
	}
}

func TestRemovingANodeClosesItsSession(t *testing.T) {
	n := afterRelease(t)
	n.s.SetNodes([]string{nodeOf(1), nodeOf(2)})
	n.process = 1
	wantQueued(t, n.at(0, acquire("w", 1, 0, time.Hour)))
	n.s.SetNodes([]string{nodeOf(2)})
	late := NewEntry(NewestVersion, testTerm)
	late.Connect(nodeOf(1), 1, testGrace)
	late.Add(batchOf(1, 1, n.limits, release("a")))
	if got := n.apply(late.Seal(0, 0)); !slices.Equal(got.Missing, []uint64{1}) {
		t.Errorf("got %+v, want the batch of process 1 refused", got)
	}
	n.process = 2
	if info := n.info(testGrace.Milliseconds()-1, "k"); info.LostNodeWaiters != 1 {
		t.Errorf("got %+v, want the waiter disconnected", info)
	}
	if info := n.info(testGrace.Milliseconds(), "k"); info.Waiters != 0 {
		t.Errorf("got %+v, want the waiter removed after the grace period", info)
	}
}

func TestSetNodesRecordsRemovedNodes(t *testing.T) {
	s := New()
	for _, step := range []struct {
		now  []string
		want Nodes
	}{
		{[]string{"c", "a", "b"}, Nodes{Present: []string{"a", "b", "c"}}},
		{[]string{"a", "b", "c"}, Nodes{Present: []string{"a", "b", "c"}}},
		{[]string{"a", "c"}, Nodes{Present: []string{"a", "c"}, Removed: []string{"b"}}},
		{[]string{"c", "d"}, Nodes{Present: []string{"c", "d"}, Removed: []string{"b", "a"}}},
		{[]string{"a", "c", "d"}, Nodes{Present: []string{"a", "c", "d"}, Removed: []string{"b"}}},
	} {
		s.SetNodes(step.now)
		if got := s.Nodes(); !reflect.DeepEqual(got, step.want) {
			t.Errorf("nodes %v: got %+v, want %+v", step.now, got, step.want)
		}
		if got := mustReadSnapshot(t, snapshotOf(t, s)).Nodes(); !reflect.DeepEqual(got, step.want) {
			t.Errorf("nodes %v, from a snapshot: got %+v, want %+v", step.now, got, step.want)
		}
	}
}

func TestOldestRemovedNodesAreForgotten(t *testing.T) {
	s := New()
	for n := range maxRemoved + 2 {
		s.SetNodes([]string{"stays", fmt.Sprintf("%04d", n)})
	}
	removed := s.Nodes().Removed
	if first, last := removed[0], removed[len(removed)-1]; len(removed) != maxRemoved || first != "0001" || last != fmt.Sprintf("%04d", maxRemoved) {
		t.Errorf("got %d from %s to %s, want the latest %d", len(removed), first, last, maxRemoved)
	}
	if err := s.check(); err != nil {
		t.Error(err)
	}
}
