package fsm

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/semaphore"
)

func TestClockNeverGoesBack(t *testing.T) {
	n := newNode(t)
	n.at(100)
	n.at(50)
	if got := n.s.Now(); got != 100_000 {
		t.Errorf("got %d, want 100000", got)
	}
}

func TestUnwantedRepliesAreNotComputed(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.at(0, acquire("a", 1, 0, 0))
	n.at(0, acquire("b", 1, 0, time.Minute))
	out, err := rewind(n.s).Apply(entryOf(0, release("a"), semaphore.Inspect{Key: "k"}), testTerm, func(i uint64) bool { return i == 99 })
	if err != nil || len(out.Batches) != 0 || len(out.Events) != 0 {
		t.Errorf("got %+v, %v, want nothing", out, err)
	}
	if info := n.info(0, "k"); info.Counters.GrantsWaited != 1 {
		t.Errorf("got %+v, want b granted anyway", info.Counters)
	}
}

// TestStateAgreesWithTheModel applies a random log to both. Every entry ends with reads of the whole state.
func TestStateAgreesWithTheModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g, s := newGenerator(NewestVersion, rapidIntN(rt)), New()
		m := &model{limits: smallLimits(), sessions: map[string]*Session{}, member: map[string]bool{}}
		for range g.n(10, 80) {
			e := g.step(s)
			if n := len(e.drawn); n > 0 {
				e.drawn[n-1].requests = append(e.drawn[n-1].requests, reads()...)
			}
			rt.Logf("%+v", e)
			got := e.apply(rt, s, wantAll)
			compareResults(rt, got, m.apply(e))
			if got, want := s.Stats().Memory, m.memory(); got != want {
				rt.Fatalf("got %d bytes counted, want %d", got, want)
			}
			wantRoundTrip(rt, got)
			for _, a := range g.acquires {
				got, found, disconnected := s.Lookup(a.Key, a.Holder, a.Ticket)
				want, wantFound, wantDisconnected := m.lookup(a.Key, a.Holder, a.Ticket)
				if !sameReply(got, want) || found != wantFound || disconnected != wantDisconnected {
					rt.Fatalf("Lookup(%+v): got %s, %v, %v, want %s, %v, %v", a, show(got), found, disconnected, show(want), wantFound, wantDisconnected)
				}
			}
		}
	})
}

func compareResults(rt *rapid.T, got, want Result) {
	rt.Helper()
	if !slices.Equal(got.Disconnected, want.Disconnected) || !slices.Equal(got.Missing, want.Missing) || len(got.Batches) != len(want.Batches) {
		rt.Fatalf("got %+v, want %+v", got, want)
	}
	for i, b := range want.Batches {
		if got := got.Batches[i]; got.Process != b.Process || got.First != b.First || len(got.Replies) != len(b.Replies) {
			rt.Fatalf("batch %d: got %+v, want %+v", i, got, b)
		}
		for j, want := range b.Replies {
			if got := got.Batches[i].Replies[j]; !sameReply(got, want) {
				rt.Fatalf("batch %d, reply %d: got %s, want %s", i, j, show(got), show(want))
			}
		}
	}
	if !sameEvents(got.Events, want.Events) {
		rt.Fatalf("got events %+v, want %+v", got.Events, want.Events)
	}
}
