package membership

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestTransfer(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		for _, target := range append(n, n[0]) {
			s.must(n[0].Transfer(s.Context(), target.cfg.Label))
			equal(s, "leader", s.waitCluster(n...).id(), target.id())
		}
		s.must(n[1].Transfer(s.Context(), ""))
		equal(s, "old leader's state", n[0].raft.State(), raft.Follower)
		s.wantError(n[1].Transfer(s.Context(), "x"), `no member has the ID or label "x"`)
		s.stop(n[0])
		s.wantError(n[1].Transfer(s.Context(), n[0].id()), "cannot be reached")
	})
}

func TestHandOverSkipsStoppingNodes(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.must(n[0].HandOver(s.Context(), n[2].id()))
		equal(s, "leader", s.waitCluster(n...).id(), n[2].id())
		s.must(n[2].HandOver(s.Context(), ""))
		equal(s, "leader", s.waitCluster(n...).id(), n[1].id())
		equal(s, "last HandOver", n[1].HandOver(s.Context(), ""), ErrNoTarget)
	})
}

func TestFailedHandOverIsUncertain(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[1].endpoint.blockRaft()
		ctx, cancel := context.WithTimeout(s.Context(), 2*time.Second)
		defer cancel()
		equal(s, "HandOver", codeOf(n[0].HandOver(ctx, n[1].id())), errUncertain)
	})
}
