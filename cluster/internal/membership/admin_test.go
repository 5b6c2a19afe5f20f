package membership

import (
	"context"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// wantDown checks that every change is answered with CodeDown in time.
func (s *sim) wantDown(ctx context.Context, via, member *node) {
	s.Helper()
	j := s.newNode()
	s.start(j)
	start := time.Now()
	s.wantCode(errOf(via.Add(ctx, j.listen)), semaphore.CodeDown)
	s.wantCode(errOf(via.Remove(ctx, member.id())), semaphore.CodeDown)
	s.wantCode(via.Transfer(ctx, member.id()), semaphore.CodeDown)
	s.wantCode(via.Transfer(ctx, ""), semaphore.CodeDown)
	if took, limit := time.Since(start), 4*(via.cfg.Hold+time.Second); took > limit {
		s.Errorf("four changes took %v, want at most %v", took, limit)
	}
	equal(s, "reservation", j.cluster(), "")
}

func TestChangesFailWithoutQuorum(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[1:]...)
		settle()
		s.wantDown(s.Context(), n[0], n[1])
	})
}

func TestCanceledChangesDoNotStart(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2)
		ctx, cancel := context.WithCancel(s.Context())
		cancel()
		s.wantDown(ctx, n[0], n[1])
		s.wantDown(ctx, n[1], n[1])
	})
}

func TestChangeThatLosesQuorumIsUncertain(t *testing.T) {
	simulate(t, func(s *sim) {
		n, j := s.newCluster(2), s.newNode()
		s.start(j)
		s.stop(n[1])
		s.wantCode(errOf(n[0].Add(s.Context(), j.listen)), semaphore.CodeUncertain)
		s.start(n[1])
		s.waitCluster(n[0], n[1], j)
	})
}

func TestChangeWaitsForNewLeader(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[0])
		s.remove(n[1], n[0].id(), true)
	})
}
