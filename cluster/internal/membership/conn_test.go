package membership

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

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

// returnBehind returns a cluster with round trips of 60 ms, whose last node has just started and lacks that many entries.
func (s *sim) returnBehind(entries int, byteDelay time.Duration) []*node {
	n := s.newCluster(3)
	s.stop(n[2])
	var last raft.Future
	for i := range entries {
		last = n[0].raft.Apply(fmt.Appendf(nil, "%100d", i), 0)
	}
	s.must(last.Error())
	// Let the outage last a while. Otherwise Raft can send the entries through its pipeline, which bypasses
	// transport.AddCommitted.
	settle()

	s.net.raftDelay.Store(int64(60 * time.Millisecond))
	s.net.byteDelay.Store(int64(byteDelay))
	s.start(n[2])
	return n
}

// wantCatchUp checks that the follower gets the leader's log within the limit.
func (s *sim) wantCatchUp(leader, follower *node, limit time.Duration) {
	s.Helper()
	start := time.Now()
	last := leader.raft.LastIndex()
	s.waitFor("the follower to catch up", func() bool { return follower.raft.AppliedIndex() >= last })
	if took := time.Since(start); took > limit {
		s.Errorf("catching up took %v, want at most %v", took, limit)
	}

	for index := uint64(1); index <= last; index++ {
		var got, want raft.Log
		s.must(follower.store.GetLog(index, &got))
		s.must(leader.store.GetLog(index, &want))
		if got.Term != want.Term || !bytes.Equal(got.Data, want.Data) {
			s.Fatalf("the follower has %+v, want %+v", got, want)
		}
	}
}

// Plain Raft needs about 5 seconds. So would a version that ignored the entries from transport.AddCommitted when it records
// the follower's progress, or that did not reuse its response.
func TestDistantNodeCatchesUpQuickly(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.returnBehind(5000, 0)
		s.wantCatchUp(n[0], n[2], 2*time.Second)
	})
}

func TestNodeCatchesUpThroughLeaderChange(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.returnBehind(5000, 0)
		s.waitFor("the first entries", func() bool { return n[2].raft.LastIndex() > 100 })
		s.must(n[0].Transfer(s.Context(), n[1].id()))
		equal(s, "behind after the change", n[2].raft.LastIndex() < 5000, true)
		s.wantCatchUp(n[1], n[2], 2*time.Second)
	})
}

func TestNodeCatchesUpOverALinkTooSlowForFilledRequests(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.returnBehind(2000, time.Second/50_000)
		s.wantCatchUp(n[0], n[2], 20*time.Second)
	})
}
