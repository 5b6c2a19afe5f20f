package fsm

import (
	"errors"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestIdleImplicitSemaphoreIsRemoved(t *testing.T) {
	n := newNode(t)
	n.limits.DefaultIdle = ms(100)
	q := acquire("a", 1, ms(30), 0)
	q.Create, q.Capacity = true, 2
	n.grant(n.at(0, q))
	n.at(129)
	if n.s.Stats().Semaphores != 1 {
		t.Fatal("removed before IDLE had passed")
	}
	n.at(130)
	if n.s.Stats().Semaphores != 0 {
		t.Error("not removed after IDLE")
	}
}

func TestCreateMakesAnImplicitSemaphorePermanent(t *testing.T) {
	n := newNode(t)
	n.limits.DefaultIdle = ms(100)
	q := acquire("a", 1, ms(30), 0)
	q.Create, q.Capacity = true, 2
	n.grant(n.at(0, q))
	n.one(n.at(0, semaphore.Create{Key: "k", Capacity: 2}))
	n.at(10_000)
	if info := n.info(10_000, "k"); info.Settings.Idle.Set {
		t.Errorf("got %+v, want no IDLE", info.Settings)
	}
}

func TestConflictNamesWhatDiffers(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Lease: semaphore.Some(ms(1500))}})
	replies := n.at(0, semaphore.Create{Key: "k", Capacity: 99})
	want := "CONFLICT this semaphore exists with CAPACITY 1, but the request has CAPACITY 99"
	if !errors.Is(replies[0].Err, &semaphore.Error{Code: semaphore.CodeConflict}) || replies[0].Err.Error() != want {
		t.Errorf("got %v, want %s", replies[0].Err, want)
	}
	n.one(n.at(0, semaphore.Create{Key: "k", Capacity: 99, IfAbsent: true}))
	n.one(n.at(0, semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Lease: semaphore.Some(ms(1500))}}))
	if info := n.info(0, "k"); info.Capacity != 1 {
		t.Errorf("got capacity %d, want 1", info.Capacity)
	}
}

func TestShrinkingKeepsExistingGrants(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 5})
	for _, holder := range []string{"a", "b", "c", "d", "e"} {
		n.grant(n.at(0, acquire(holder, 1, 0, 0)))
	}
	got := n.one(n.at(1, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(2)}))
	if want := (semaphore.Usage{Capacity: 2, InUse: 5}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if info := n.info(1, "k"); info.Excess != 3 || info.FencingRows != 5 {
		t.Errorf("got excess %d and %d rows, want 3 and 5", info.Excess, info.FencingRows)
	}
	for _, holder := range []string{"a", "b", "c"} {
		n.at(2, release(holder))
	}
	wantNil(t, n.at(2, acquire("f", 1, 0, 0)))
	wantCode(t, n.at(2, acquire("g", 3, 0, 0)), semaphore.CodeTooMany)
	n.at(3, release("d"))
	if g := n.grant(n.at(3, acquire("f", 1, 0, 0))); g.Slot() != 0 {
		t.Errorf("got slot %d, want 0", g.Slot())
	}
}

func TestGrowingServesTheOldestInOrder(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 0})
	for _, holder := range []string{"a", "b", "c"} {
		wantQueued(t, n.at(0, acquire(holder, 1, 0, time.Minute)))
	}
	n.at(1, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(2)})
	if got := n.granted(); len(got) != 2 || got[0] != "a" || got[1] != "b" {
		t.Errorf("got grants to %v, want a and b", got)
	}
}

func TestShrinkingRejectsOversizedWaiters(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 5})
	n.grant(n.at(0, acquire("a", 5, 0, 0)))
	n.at(0, acquire("small", 2, 0, time.Minute))
	n.at(0, acquire("large", 4, 0, time.Minute))
	n.at(1, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(0)})
	if len(n.events) != 0 {
		t.Fatalf("got %+v, want no waiter rejected by a pause", n.events)
	}
	n.at(2, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(3)})
	if len(n.events) != 1 || !errors.Is(n.events[0].Reply.Err, &semaphore.Error{Code: semaphore.CodeTooMany}) {
		t.Errorf("got %+v, want TOOMANY for one", n.events)
	}
	if info := n.info(2, "k"); info.Waiters != 1 {
		t.Errorf("got %d waiters, want 1", info.Waiters)
	}
}

func TestForcedDeleteRejectsWaiters(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, ms(100)))
	wantCode(t, n.at(1, semaphore.Delete{Key: "k"}), semaphore.CodeInUse)
	wantNumber(t, n.at(1, semaphore.Delete{Key: "k", Force: true}), 1)
	if len(n.events) != 1 || !errors.Is(n.events[0].Reply.Err, semaphore.ErrNoSemaphore) {
		t.Errorf("got %+v, want NOSEM for b", n.events)
	}
	wantNumber(t, n.at(2, semaphore.Delete{Key: "k"}), 0)
	wantNumber(t, n.at(2, release("a")), 0)
	wantCode(t, n.at(2, acquire("a", 1, 0, 0)), semaphore.CodeNoSem)
}
