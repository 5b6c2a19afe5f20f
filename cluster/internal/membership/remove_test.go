package membership

import (
	"context"
	"testing"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/semaphore"
)

func (s *sim) remove(via *node, name string, want bool) {
	s.Helper()
	got, err := via.Remove(s.Context(), name)
	s.must(err)
	equal(s, "removed", got, want)
}

func TestRemovedFollowerStops(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.remove(n[1], n[2].cfg.Label, true)
		equal(s, "stop reason", s.waitStop(n[2]), storage.ErrRemoved)
		equal(s, "Ready", n[2].Ready(true), storage.ErrRemoved)
		equal(s, "Identity.Removed", n[2].cfg.Identity.Get().Removed, true)
		s.remove(n[1], n[2].cfg.Label, false)
	})
}

func TestNodeRemovedWhileDownStaysRemoved(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		empty := s.newNode() // added, but never receives the log
		s.start(empty)
		empty.endpoint.blockRaft()
		s.must(errOf(n[0].Add(s.Context(), empty.listen)))
		s.stop(n[2], empty)
		s.remove(n[0], n[2].id(), true)
		s.remove(n[0], empty.id(), true)
		s.restart(append(n, empty)...)
		equal(s, "stop reason of the member", s.waitStop(n[2]), storage.ErrRemoved)
		equal(s, "stop reason of the empty node", s.waitStop(empty), storage.ErrRemoved)
		s.waitCluster(n[:2]...)
	})
}

func TestRemoveRejectsAmbiguousLabel(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2, func(c *Config) { c.Label = "host" })
		_, err := n[1].Remove(s.Context(), "host")
		s.wantError(err, n[0].id())
		s.wantError(err, n[1].id())
	})
}

func TestRemoveKeepsQuorum(t *testing.T) {
	simulate(t, func(s *sim) {
		last := s.newCluster(1)[0]
		s.wantError(errOf(last.Remove(s.Context(), last.id())), "no other voter")
		n := s.newCluster(3)
		s.stop(n[2]) // the member list still shows it as reachable
		s.wantError(errOf(n[0].Remove(s.Context(), n[1].id())), "only 1 of 2 voters would be available")
	})
}

func TestRemoveTimeoutIsNotARejection(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.net.blackhole(n[2].listen)
		ctx, cancel := context.WithTimeout(s.Context(), probeTimeout/2)
		defer cancel()
		s.wantCode(errOf(n[0].Remove(ctx, n[1].id())), semaphore.CodeDown)
	})
}

func TestRemoveIgnoresOutdatedLabel(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		old := n[2].cfg.Label
		n[2].cfg.Label = "renamed"
		s.restart(n[2])
		s.remove(n[0], old, false)
		equal(s, "IsMember", n[0].IsMember(n[2].id()), true)
	})
}
