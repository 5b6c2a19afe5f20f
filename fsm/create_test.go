package fsm

import (
	"errors"
	"fmt"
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

// lock returns an Acquire that creates a semaphore.
func lock(key string) semaphore.Acquire {
	return semaphore.Acquire{Key: key, Holder: "a", Permits: 1, Create: true, Capacity: 1}
}

func TestLocksWithNewNamesNeverFillTheState(t *testing.T) {
	for name, c := range map[string]struct {
		maxMemory     int64
		maxSemaphores int
		group         string
		template      *semaphore.Template
	}{
		"memory":     {maxMemory: 64 << 10, maxSemaphores: 1000},
		"semaphores": {maxSemaphores: 50},
		"group":      {maxMemory: 128 << 10, maxSemaphores: 1000, group: "acme"},
		"rate": {maxMemory: 128 << 10, maxSemaphores: 1000,
			template: &semaphore.Template{Settings: semaphore.Settings{Rate: semaphore.NewRate(1, time.Second, 0)}}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.limits.MaxMemory = c.maxMemory
			n.limits.MaxSemaphores = c.maxSemaphores
			n.grant(n.at(0, lock("nightly")))

			const orders, interval = 300, 10_000
			for i := range int64(orders) {
				q := lock(fmt.Sprint("order:", i))
				q.Group = c.group
				q.Template = c.template
				n.grant(n.at(i*interval, q))
				wantNumber(t, n.at(i*interval, semaphore.Release{Key: q.Key, Holder: q.Holder}), 1)
			}
			if idle := n.info(orders*interval, "nightly").Settings.Idle.Value; idle != n.limits.DefaultIdle {
				t.Errorf("an older semaphore has IDLE %v, want the default", idle)
			}
		})
	}
}

func TestOnlyTheDefaultIdleIsShortenedFromHalfOfALimit(t *testing.T) {
	n := newNode(t)
	n.limits.MaxSemaphores = 10
	want := func(q semaphore.Request, idle time.Duration) {
		t.Helper()
		n.one(n.at(0, q))
		if n.shortIdle != (idle == semaphore.CrowdedIdle) {
			t.Errorf("%s: got ShortIdle %v for IDLE %v", q.Semaphore(), n.shortIdle, idle)
		}
		if got := n.info(0, q.Semaphore()).Settings.Idle.Value; got != idle {
			t.Errorf("%s: got IDLE %v, want %v", q.Semaphore(), got, idle)
		}
	}
	withIdle := func(key string, idle time.Duration) semaphore.Acquire {
		q := lock(key)
		q.Template = &semaphore.Template{Settings: semaphore.Settings{Idle: semaphore.Some(idle)}}
		return q
	}

	for i := range 5 {
		want(lock(fmt.Sprint(i)), 24*time.Hour)
	}
	want(lock("crowded"), semaphore.CrowdedIdle)
	want(semaphore.Resize{Key: "crowded", Capacity: semaphore.SomeInt(2)}, 0)
	want(semaphore.Create{Key: "created", Capacity: 1}, 0)
	want(withIdle("template", time.Hour), time.Hour)
	want(withIdle("permanent", 0), 0)
	n.limits.DefaultIdle = time.Second
	want(lock("shorter default"), time.Second)

	n.limits = semaphore.DefaultLimits()
	want(lock("higher limit"), 24*time.Hour)
}

func TestHoldersDoNotShortenTheDefaultIdle(t *testing.T) {
	n := newNode(t)
	n.limits.MaxMemory = 64 << 10
	n.at(0, semaphore.Create{Key: "k", Capacity: 1000})
	for i := 0; n.s.Stats().Memory < n.limits.MaxMemory*3/4; i++ {
		n.grant(n.at(0, acquire(fmt.Sprint(i), 1, 0, 0)))
	}
	n.grant(n.at(0, lock("nightly")))
	if idle := n.info(0, "nightly").Settings.Idle.Value; idle != n.limits.DefaultIdle {
		t.Errorf("got IDLE %v, want the default", idle)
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

func TestChainLastsUntilAnotherChangeOrTheEndOfItsBatch(t *testing.T) {
	n := withKey(t, "k")
	change := func(revision int64, chained bool) semaphore.SetGroup {
		return semaphore.SetGroup{Key: "k", Group: "g", Limit: semaphore.SomeInt(1), IfRevision: revision, Chained: chained}
	}
	want := func(replies []semaphore.Reply, accepted ...bool) {
		t.Helper()
		for i, reply := range replies {
			if (reply.Err == nil) != accepted[i] {
				t.Errorf("request %d: got %s", i, show(reply))
			}
		}
	}

	first := n.info(0, "k").Revision
	// The second pipeline is a late copy, or another sender's.
	want(n.at(0, change(first, false), change(first, true), change(first, false), change(first, true)), true, true, false, false)
	want(n.at(0, change(first, true)), false)

	second := n.info(0, "k").Revision
	want(n.at(0, change(second, false), change(first, true), change(0, false), change(second, true)), true, false, true, false)

	third := n.info(0, "k").Revision
	want(n.at(0, change(third, false), semaphore.Resize{Key: "k"}, change(third, true)), true, true, false)
}
