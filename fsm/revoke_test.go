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
