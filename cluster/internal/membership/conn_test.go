package membership

import (
	"testing"
	"time"

	"github.com/semserver/semserver/cluster/internal/transport"
)

func TestAdmitPinsReservation(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNode()
		admit := func(cluster string) error {
			return n.Admit(transport.Raft, transport.Peer{Cluster: cluster, Node: "peer"})
		}
		startRaft := s.listen(n)
		equal(s, "Admit before Start", admit("x"), transport.NotYet(errStarting))
		startRaft()
		settle()
		equal(s, "Admit without a cluster", admit(""), transport.NotYet(errNoCluster))
		s.must(n.self.reserve("x", nil))
		s.wantError(admit("y"), "belongs to cluster x")
		s.must(admit("x"))
		time.Sleep(2 * discoveryTimeout)
		s.waitLog(n, "restart the node")

		// A rejected join does this. The leader may have connected just before, to the member that this node replaces.
		n.self.release("x")
		equal(s, "reservation", n.cluster(), "x")
		equal(s, "errors", n.log.Count("level=ERROR"), 0)
	})
}

func TestDialChecksNodeID(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.must(errOf(n[0].DialForward(s.Context(), n[1].id(), n[1].listen)))
		s.wantError(errOf(n[0].DialForward(s.Context(), n[1].id(), n[2].listen)), "reached node "+n[2].id())
	})
}

func TestWipedNodeDoesNotVoteUnderOldID(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[1:]...)
		s.wipe(n[2])
		s.start(n[2])
		settle()
		equal(s, "leads with one vote of three", n[0].self.leading(), false)
		equal(s, "term of the wiped node", n[2].raft.CurrentTerm(), 0)
		equal(s, "its reservation", n[2].cluster(), "")
		s.start(n[1])
		s.waitCluster(n...)
	})
}

// A rolling restart stops the next node as soon as the previous one is back. The leader then needs that one for
// every commit, so it must not still be pausing its replication because of the outage.
func TestReturningNodeReceivesEntriesAtOnce(t *testing.T) {
	for _, outage := range []time.Duration{6 * time.Second, 12 * time.Second, 25 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newCluster(3)
				s.stop(n[1])
				time.Sleep(outage)
				s.start(n[1])
				time.Sleep(time.Second)
				s.stop(n[2])

				start := time.Now()
				s.must(n[0].self.raft.Barrier(0).Error())
				if took := time.Since(start); took > 100*time.Millisecond {
					t.Errorf("the commit took %v, want at most 100ms", took)
				}
			})
		})
	}
}
