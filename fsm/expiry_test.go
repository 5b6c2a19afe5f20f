package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// withLeases returns a node with leases that all expire at 1 s, spread over semaphores named "0", "1", ….
func withLeases(t testing.TB, leases, semaphores int) *node {
	t.Helper()
	n := newNode(t)
	var all []semaphore.Request
	for i := range leases {
		all = append(all, semaphore.Acquire{
			Key: fmt.Sprint(i % semaphores), Holder: fmt.Sprint(i), Permits: 1,
			Lease: time.Second, Create: true, Capacity: int64(leases / semaphores),
		})
	}
	n.at(0, all...)
	return n
}

func TestSweepIsSplitOverEntries(t *testing.T) {
	const leases = 2*stepsPerEntry + 100
	for _, semaphores := range []int{1, leases} {
		n := withLeases(t, leases, semaphores)
		for _, want := range []int64{stepsPerEntry + 100, 100, 0} {
			n.at(2000)
			next, _ := n.s.NextDeadline()
			if got := n.s.Stats().Holders; got != want || (next <= n.s.Now()) != (want > 0) {
				t.Fatalf("%d semaphores: got %d holders and next deadline %d, want %d holders", semaphores, got, next, want)
			}
		}
	}
}

func TestReadsDuringASweepExpireTheSameWithAndWithoutReplies(t *testing.T) {
	for _, read := range []semaphore.Request{
		semaphore.Inspect{Key: "9"}, semaphore.Holders{Key: "9"}, semaphore.Waiters{Key: "9"},
		semaphore.Check{Key: "9", Holder: "9", Token: 10}, semaphore.Reconcile{Key: "9"},
	} {
		n := withLeases(t, 100, 10)
		n.s.workLimits.sweep = 5
		n.at(2000, read)
		if got := n.s.Stats().Expired; got != 15 {
			t.Errorf("%T: got %d leases expired, want 5 by the sweep and 10 by the read", read, got)
		}
		follower := withWorkLimits(New(), n.s.workLimits)
		for _, entry := range n.log {
			if _, err := follower.Apply(entry, testTerm, nil); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(snapshotOf(t, follower), snapshotOf(t, n.s)) {
			t.Errorf("%T: the snapshots differ", read)
		}
	}
}

func TestLateExpiryKeepsTheOrderOfTime(t *testing.T) {
	for _, limit := range []int{0, stepsPerEntry} {
		n := newNode(t)
		n.s.workLimits.sweep = limit
		n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("a", 1, ms(50), 0))
		n.at(0, acquire("timed out", 1, 0, ms(49)), acquire("in time", 1, 0, ms(51)))
		rows := n.one(n.at(100, semaphore.Holders{Key: "k", Count: 10})).(*semaphore.HolderPage).Rows
		if len(rows) != 1 || rows[0].Holder != "in time" {
			t.Errorf("sweep limit %d: got holders %+v, want the waiter that was still queued at 50 ms", limit, rows)
		}
	}
}

func TestRepeatAfterATimeoutJoinsTheEndOfTheQueue(t *testing.T) {
	n := newNode(t)
	n.s.workLimits.sweep = 0
	n.at(0, semaphore.Create{Key: "k", Capacity: 1}, acquire("a", 1, 0, 0))
	n.at(0, acquire("b", 1, 0, ms(50)), acquire("c", 1, 0, time.Minute))
	wantQueued(t, n.at(60, acquire("b", 1, 0, time.Minute)))
	n.at(61, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "c" {
		t.Errorf("got grants to %v, want c", got)
	}
}

func TestExpiryServesTheQueue(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	first := n.grant(n.at(0, acquire("a", 1, ms(50), 0)))
	wantQueued(t, n.at(10, acquire("b", 1, ms(50), ms(500))))
	if next, ok := n.s.NextDeadline(); !ok || next != 50_000 {
		t.Errorf("got next %v %v, want 50000", next, ok)
	}
	n.at(49)
	if len(n.events) != 0 {
		t.Fatalf("got %+v before the lease ended", n.events)
	}
	n.at(50)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Fatalf("got grants to %v, want b", got)
	}
	if g := n.events[0].Reply.Value.(*semaphore.Grant); g.Token <= first.Token || g.Lease != ms(50) || g.Slot() != 0 {
		t.Errorf("got %+v, want a larger token, slot 0 and the whole lease", g)
	}
}

func TestLeaseEndComesBeforeWaitEndAtATie(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, ms(50), 0)))
	n.at(0, acquire("b", 1, 0, ms(50)))
	n.at(70)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Errorf("got grants to %v, want b", got)
	}
}

func TestQuarantineWithholdsExpiredSlots(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 2, Settings: semaphore.Settings{Quarantine: semaphore.Some(ms(100))}})
	n.grant(n.at(0, acquire("a", 1, ms(50), 0)))
	if g := n.grant(n.at(70, acquire("b", 1, ms(500), 0))); g.Slot() != 1 {
		t.Errorf("got slot %d, want 1", g.Slot())
	}
	wantNil(t, n.at(149, acquire("c", 1, ms(500), 0)))
	info := n.info(149, "k")
	if info.Quarantined != 1 || info.Available != 0 || info.InUse != 1 || info.Counters.Expirations != 1 {
		t.Errorf("got %+v, want one in quarantine, none available", info)
	}
	if g := n.grant(n.at(150, acquire("c", 1, ms(500), 0))); g.Slot() != 0 {
		t.Errorf("got slot %d, want 0", g.Slot())
	}
}
