package membership

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestCatchUpNeedsTwoRoundsInARow(t *testing.T) {
	var c catchUp
	for i, round := range []struct {
		commit, applied uint64
		ready           bool
	}{{10, 10, false}, {20, 10, false}, {30, 19, false}, {40, 30, false}, {50, 40, true}} {
		if got := c.round(round.commit, map[string]uint64{"a": round.applied}); (len(got) == 1) != round.ready {
			t.Errorf("round %d: ready nodes = %v, want ready = %v", i, got, round.ready)
		}
	}
}

func TestLaggingOrDeadNodeIsNotPromoted(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(2)[0]
		j := s.newNode()
		s.start(j)
		j.endpoint.blockRaft()
		s.must(errOf(a.Add(s.Context(), j.listen)))
		settle()
		equal(s, "lagging node is a voter", a.describe(j).Voter, false)
		s.stop(j)
		s.must(a.changer.promote(s.Context(), j.id()))
		equal(s, "dead node is a voter", a.describe(j).Voter, false)
	})
}

func TestMovedNonVoterIsPromoted(t *testing.T) {
	simulate(t, func(s *sim) {
		n, j := s.newCluster(3), s.newNode()
		s.start(j)
		s.must(errOf(n[0].Add(s.Context(), j.listen)))

		// Add does not wait for the log to reach the node. Without it, the node would not know whom to tell that it moved.
		s.waitFor("the node to receive the log", func() bool { return j.IsMember(j.id()) })
		equal(s, "voter before the move", n[0].describe(j).Voter, false)

		s.stop(j, n[2])
		j.listen = n[2].listen // Raft rejects this address while the dead member is listed at it
		s.start(j)
		s.waitFor("the promotion", func() bool { return n[0].describe(j).Voter })
	})
}

func TestSilentNonVotersDoNotBlockPromotion(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		for range changeTimeout / probeTimeout {
			silent := s.newAddress()
			s.net.blackhole(silent)
			s.must(a.raft.AddNonvoter(raft.ServerID(silent), raft.ServerAddress(silent), 0, 0).Error())
		}
		j := s.newNode(a)
		s.start(j)
		s.waitFor("the promotion", func() bool { return a.describe(j).Voter })
	})
}
