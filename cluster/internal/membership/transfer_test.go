package membership

import (
	"context"
	"sync"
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
		s.wantError(n[1].Transfer(s.Context(), n[0].id()), "cannot take over")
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

func TestSuccessorNeedsAQuorumOfFasterDisks(t *testing.T) {
	const stall = time.Second
	for name, c := range map[string]struct {
		followers     []WriteStatus
		wantSuccessor bool
	}{
		"healthy followers":     {[]WriteStatus{{}, {}}, true},
		"two nodes":             {[]WriteStatus{{}}, false},
		"one of two is failing": {[]WriteStatus{{DiskFailing: true}, {}}, false},
		"one of four is slow":   {[]WriteStatus{{DiskLatency: stall}, {}, {}, {}}, true},
		"shared storage":        {[]WriteStatus{{DiskLatency: stall * 9 / 10}, {DiskLatency: stall * 6 / 10}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				var statuses sync.Map // by label
				n := s.newCluster(1+len(c.followers), func(cfg *Config) {
					cfg.Writes = func() WriteStatus {
						stored, _ := statuses.Load(cfg.Label)
						status, _ := stored.(WriteStatus)
						return status
					}
				})
				for i, status := range c.followers {
					statuses.Store(n[1+i].cfg.Label, status)
				}

				successor, err := n[0].Successor(s.Context(), stall)
				equal(s, "found a successor", err == nil, c.wantSuccessor)
				for i, status := range c.followers {
					if string(successor.ID) == n[1+i].id() {
						equal(s, "the successor's status", status, WriteStatus{})
					}
				}
			})
		})
	}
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

// The target answers the polls, but Raft cannot dial it, as in the moment after an outage. Then it crashes.
func TestFailedTransferDoesNotBlockWrites(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[1].endpoint.blockRaft()
		s.must(n[0].raft.Barrier(0).Error()) // the target now lacks an entry
		settle()

		ctx, cancel := context.WithTimeout(s.Context(), 2*time.Second) // enough for several attempts
		defer cancel()
		if err := n[0].Transfer(ctx, n[1].id()); err == nil {
			s.Fatal("the transfer has succeeded")
		}
		s.stop(n[1])

		settle()
		s.must(n[0].raft.Barrier(0).Error())
	})
}

func TestTransferWaitsForItsTargetToCatchUp(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[1].endpoint.blockRaft()
		s.must(n[0].raft.Barrier(0).Error()) // the target now lacks an entry
		s.wantError(n[2].Transfer(s.Context(), n[1].id()), "entries behind; try again")

		time.AfterFunc(time.Second, n[1].endpoint.unblockRaft)
		s.must(n[2].Transfer(s.Context(), n[1].id()))
		equal(s, "leader", s.waitCluster(n...).id(), n[1].id())
	})
}
