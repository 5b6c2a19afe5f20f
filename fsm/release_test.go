package fsm

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestRevokeUndoesAGrant(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	g := n.grant(n.at(0, acquire("a", 1, 0, 0)))
	n.at(0, acquire("b", 1, 0, time.Minute))
	revoke := Revoke{Key: "k", Holder: "a", Ticket: g.Ticket}
	wrong := revoke
	wrong.Ticket.Number++
	wantNumber(t, n.at(1, wrong), 0)
	wantNumber(t, n.at(1, Revoke{Key: "k", Holder: "a"}), 0)
	wantNumber(t, n.at(1, Revoke{Key: "k", Holder: "b", Ticket: g.Ticket}), 0)
	wantNumber(t, n.at(1, revoke), 1)
	if got := n.granted(); len(got) != 1 || got[0] != "b" {
		t.Errorf("got grants to %v, want b", got)
	}
	info := n.info(1, "k")
	if n := info.Counters; n.GrantsImmediate != 0 || n.GrantsWaited != 1 || n.Releases != 0 {
		t.Errorf("got %+v, want the grant to a undone and not released", n)
	}
	wantNumber(t, n.at(1, revoke), 0)
}

func TestRevokeDoesNothingOnceTheHolderKnowsOfTheGrant(t *testing.T) {
	for name, request := range map[string]semaphore.Request{
		"acquire": acquire("a", 1, 0, 0),
		"renew":   semaphore.Renew{Key: "k", Holder: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.at(0, semaphore.Create{Key: "k", Capacity: 1})
			g := n.grant(n.at(0, acquire("a", 1, 0, 0)))
			n.at(0, request)
			wantNumber(t, n.at(1, Revoke{Key: "k", Holder: "a", Ticket: g.Ticket}), 0)
			if info := n.info(1, "k"); info.Holders != 1 {
				t.Errorf("got %d holders, want 1", info.Holders)
			}
		})
	}
}

func TestReleaseAfterExpiryFreesNothing(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 3})
	n.grant(n.at(0, acquire("a", 1, ms(200), 0)))
	wantNumber(t, n.at(300, release("a")), 0)
	if info := n.info(300, "k"); info.Available != 3 || info.InUse != 0 {
		t.Errorf("got %+v, want 3 available", info.Usage)
	}
	for _, holder := range []string{"b", "c", "d"} {
		n.grant(n.at(300, acquire(holder, 1, ms(200), 0)))
	}
	wantNil(t, n.at(300, acquire("e", 1, ms(200), 0)))
}

func TestSecondReleaseAnswersZero(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	wantNumber(t, n.at(1, release("a")), 1)
	wantNumber(t, n.at(1, release("a")), 0)
}

func TestReissueIsNotRevokedAfterASnapshot(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.grant(n.at(0, acquire("a", 1, 0, 0)))
	again := acquire("a", 1, 0, 0)
	again.NewToken = true
	g := n.grant(n.at(40, again))

	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
	wantNumber(t, n.at(41, Revoke{Key: "k", Holder: "a", Ticket: g.Ticket}), 0)
	wantNil(t, n.at(41, acquire("b", 1, 0, 0)))
}

func TestCancelWaitNeedsTheTicket(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 0})
	n.at(0, acquire("a", 1, 0, time.Minute))
	first := n.last
	n.at(0, acquire("a", 1, 0, time.Minute))
	second := n.last
	wantNumber(t, n.at(1, CancelWait{Key: "k", Holder: "a", Ticket: first}), 0)
	wantNumber(t, n.at(1, CancelWait{Key: "k", Holder: "a", Ticket: second}), 1)
	if len(n.events) != 1 || n.events[0].Ticket != second || n.events[0].Reply != refusedForCapacity {
		t.Errorf("got %+v, want nil for %v", n.events, second)
	}
}
