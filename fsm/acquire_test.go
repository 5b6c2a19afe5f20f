package fsm

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestRepeatWhileHoldingReturnsTheSameGrant(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	first := n.grant(n.at(0, acquire("a", 1, ms(1000), 0)))
	again := n.grant(n.at(400, acquire("a", 1, ms(9000), ms(100))))
	if !again.Replayed || again.Token != first.Token || again.Lease != ms(600) {
		t.Errorf("got %+v, want the replayed grant %d with 600 ms left", again, first.Token)
	}
	wantCode(t, n.at(400, acquire("a", 2, 0, 0)), semaphore.CodeConflict)
	if info := n.info(400, "k"); info.InUse != 1 {
		t.Errorf("got %d in use, want 1", info.InUse)
	}
}

func TestFreshFencesTheOldProcessOff(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 2, Settings: semaphore.Settings{MaxHold: semaphore.Some(ms(1000))}})
	first := n.grant(n.at(0, acquire("a", 2, ms(800), 0)))
	q := acquire("a", 2, ms(800), 0)
	q.NewToken = true
	fresh := n.grant(n.at(500, q))
	if fresh.Replayed || fresh.Token <= first.Token || fresh.Lease != ms(500) || fresh.Slots[0] != first.Slots[0] {
		t.Errorf("got %+v after %+v, want a new token on the same slots, until MAXHOLD", fresh, first)
	}
	wantNumber(t, n.at(500, semaphore.Check{Key: "k", Holder: "a", Token: first.Token}), 0)
	wantNumber(t, n.at(500, semaphore.Renew{Key: "k", Holder: "a", Token: first.Token}), 0)
	wantNumber(t, n.at(500, semaphore.Release{Key: "k", Holder: "a", Token: fresh.Token}), 1)
}

func TestRepeatSupersedesAQueuedRequest(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, ms(100)))
	n.at(0, acquire("c", 1, 0, ms(5000)))
	old := n.last.Number - 1
	wantCode(t, n.at(50, acquire("b", 2, 0, ms(100))), semaphore.CodeConflict)
	wantNil(t, n.at(50, acquire("b", 1, 0, 0)))
	wantQueued(t, n.at(50, acquire("b", 1, ms(700), ms(100))))
	if len(n.events) != 1 || n.events[0].Ticket.Number != old || !errors.Is(n.events[0].Reply.Err, semaphore.ErrSuperseded) {
		t.Fatalf("got %+v, want SUPERSEDED for ticket %d", n.events, old)
	}
	n.at(140, release("a"))
	if got := n.granted(); len(got) != 1 || got[0] != "b" || n.events[0].Reply.Value.(*semaphore.Grant).Lease != ms(700) {
		t.Errorf("got %+v, want b granted in its old place with the newer lease", n.events)
	}
}

func TestTokensGrowAfterDeletion(t *testing.T) {
	n := newNode(t)
	n.wall = 5_000
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	first := n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.wall = 100
	n.at(1, semaphore.Delete{Key: "k", Force: true}, semaphore.Create{Key: "k", Capacity: 1, MinToken: 9_000})
	second := n.grant(n.at(1, acquire("a", 1, 0, 0)))
	if first.Token != 5_000 || second.Token != 9_001 {
		t.Errorf("got tokens %d and %d, want 5000 and 9001", first.Token, second.Token)
	}
}

func TestBrokenWallClockIsIgnored(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 2})
	n.wall = 1<<52 + 1
	if g := n.grant(n.at(0, acquire("a", 1, 0, 0))); g.Token != 1 {
		t.Errorf("got token %d, want 1", g.Token)
	}
}

func TestMaxLeaseRejectsExplicitLeasesAndCapsTheDefault(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 9, Settings: semaphore.Settings{MaxLease: semaphore.Some(ms(1000))}})
	wantCode(t, n.at(0, acquire("a", 1, ms(1001), 0)), semaphore.CodeInvalid)
	wantCode(t, n.at(0, acquire("a", 1, semaphore.Persist, 0)), semaphore.CodeInvalid)
	if g := n.grant(n.at(0, acquire("a", 1, 0, 0))); g.Lease != ms(1000) {
		t.Errorf("got lease %v, want 1s", g.Lease)
	}
	wantCode(t, n.at(0, semaphore.Renew{Key: "k", Holder: "a", Lease: ms(1001)}), semaphore.CodeInvalid)
	wantCode(t, n.at(0, semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{Lease: semaphore.Some(ms(2000))}}), semaphore.CodeInvalid)
	if info := n.info(0, "k"); info.Capacity != 9 || info.Settings.Lease.Set {
		t.Errorf("got %+v, want nothing changed", info)
	}
}

func TestPersistentGrantStays(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	if g := n.grant(n.at(0, acquire("a", 1, semaphore.Persist, 0))); g.Lease != semaphore.Persist {
		t.Errorf("got lease %v, want Persist", g.Lease)
	}
	wantNumber(t, n.at(1<<40, semaphore.Renew{Key: "k", Holder: "a"}), -1)
	if info := n.info(1<<40, "k"); info.NextExpiry.Set {
		t.Errorf("got next expiry %v, want none", info.NextExpiry)
	}
	wantNumber(t, n.at(1<<40, release("a")), 1)
}

func TestTieOfSortKeysMovesBehindAllConsecutiveKeys(t *testing.T) {
	n := newNode(t)
	requests := []semaphore.Request{semaphore.Create{Key: "k"}}
	for i := range 100 {
		requests = append(requests, acquire(fmt.Sprint(i), 1, 0, time.Hour)) // consecutive nanoseconds
	}
	n.at(0, requests...)
	n.at(1, acquire("later", 1, 0, time.Hour))

	tied := acquire("tied", 1, 0, time.Hour)
	tied.Priority = ms(2) // the same sort key as the first waiter
	wantQueued(t, n.at(2, tied))
	wantNumber(t, n.at(2, semaphore.Position{Key: "k", Holder: "tied"}), 101)
}
