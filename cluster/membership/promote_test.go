package membership

import (
	"testing"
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
