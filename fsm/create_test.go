package fsm

import (
	"errors"
	"testing"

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
	want := "CONFLICT this semaphore exists with CAPACITY 1, not CAPACITY 99"
	if !errors.Is(replies[0].Err, &semaphore.Error{Code: semaphore.CodeConflict}) || replies[0].Err.Error() != want {
		t.Errorf("got %v, want %s", replies[0].Err, want)
	}
	n.one(n.at(0, semaphore.Create{Key: "k", Capacity: 99, IfAbsent: true}))
	n.one(n.at(0, semaphore.Create{Key: "k", Capacity: 1, Settings: semaphore.Settings{Lease: semaphore.Some(ms(1500))}}))
	if info := n.info(0, "k"); info.Capacity != 1 {
		t.Errorf("got capacity %d, want 1", info.Capacity)
	}
}
