package membership

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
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

// newClusterWithWrites returns a running cluster whose nodes report the given statuses, with the leader first.
func (s *sim) newClusterWithWrites(statuses ...WriteStatus) []*node {
	var byLabel sync.Map
	n := s.newCluster(len(statuses), func(cfg *Config) {
		cfg.Writes = func() WriteStatus {
			stored, _ := byLabel.Load(cfg.Label)
			status, _ := stored.(WriteStatus)
			return status
		}
	})
	settle()
	for i, status := range statuses {
		byLabel.Store(n[i].cfg.Label, status)
	}
	return n
}

func TestSuccessorNeedsAQuorumThatCanCommit(t *testing.T) {
	const stall = time.Second
	hangs := WriteStatus{DiskLatency: stall}
	slow := WriteStatus{DiskLatency: stall / 3}
	overloaded := WriteStatus{ApplyLatency: stall / 3}
	failing := WriteStatus{DiskFailing: true}
	stalled := WriteStatus{CommitsStalled: true}

	for name, c := range map[string]struct {
		nodes         []WriteStatus // the leader first
		wantSuccessor bool
	}{
		"healthy followers":               {[]WriteStatus{hangs, {}, {}}, true},
		"a single node":                   {[]WriteStatus{{}}, false},
		"two nodes":                       {[]WriteStatus{hangs, {}}, false},
		"two nodes, and the leader votes": {[]WriteStatus{{}, {}}, true},
		"one of two is failing":           {[]WriteStatus{hangs, failing, {}}, false},
		"one of four hangs":               {[]WriteStatus{hangs, hangs, {}, {}, {}}, true},
		"shared storage hangs":            {[]WriteStatus{hangs, hangs, hangs}, false},
		"shared storage is slow":          {[]WriteStatus{slow, slow, slow}, false},
		"the followers are the cause":     {[]WriteStatus{{}, failing, hangs}, false},
		"a stalled follower only votes":   {[]WriteStatus{hangs, stalled, {}}, true},
		"all nodes are overloaded":        {[]WriteStatus{overloaded, overloaded, overloaded}, false},
		"an overloaded node only votes":   {[]WriteStatus{hangs, overloaded, {}}, true},
		"all followers have stalled":      {[]WriteStatus{{}, stalled, stalled}, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newClusterWithWrites(c.nodes...)
				successor, err := n[0].Successor(s.Context(), stall)
				equal(s, "found a successor", err == nil, c.wantSuccessor)
				for i, status := range c.nodes {
					if string(successor.ID) == n[i].id() {
						equal(s, "the successor's status", status, WriteStatus{})
					}
				}
			})
		})
	}
}

// The leader may wait for a follower that is catching up, and another leader would have to do the same.
func TestFollowerThatIsBehindIsNoSuccessor(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[1].endpoint.blockRaft()
		s.must(n[0].raft.Barrier(0).Error())
		s.stop(n[2])

		for _, stall := range []time.Duration{time.Second, time.Minute} {
			s.wantError(errOf(n[0].Successor(s.Context(), stall)), "no follower is up to date")
		}
	})
}

func TestLeaderIsReplacedOnlyIfItsEntriesAreOverdue(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		settle()
		n[0].endpoint.blockRaft()
		n[0].raft.Barrier(0)
		synctest.Wait()

		s.wantError(errOf(n[0].Successor(s.Context(), time.Second)), "no follower is up to date")
		s.must(errOf(n[0].Successor(s.Context(), maxReplicationTime+time.Second)))
	})
}

func TestNodeIsReplacedOnlyByAHealthyQuorum(t *testing.T) {
	stalled := WriteStatus{CommitsStalled: true}
	for name, c := range map[string]struct {
		nodes []WriteStatus // the leader first; the last one asks
		want  bool
	}{
		"healthy nodes":           {[]WriteStatus{{}, {}, stalled}, true},
		"two nodes":               {[]WriteStatus{{}, stalled}, false},
		"the leader has stalled":  {[]WriteStatus{stalled, {}, {}, {}, stalled}, false},
		"a follower has stalled":  {[]WriteStatus{{}, stalled, stalled}, false},
		"a follower cannot write": {[]WriteStatus{{}, {DiskFailing: true}, stalled}, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newClusterWithWrites(c.nodes...)
				equal(s, "Replaced", n[len(n)-1].Replaced(s.Context(), 0), c.want)
			})
		})
	}
}

func TestNodeIsNotReplacedWhileAnotherLacksEntries(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		settle()
		before := n[0].raft.AppliedIndex()
		n[1].endpoint.blockRaft()
		s.must(n[0].raft.Barrier(0).Error())

		equal(s, "Replaced as of the old index", n[2].Replaced(s.Context(), before), true)
		equal(s, "Replaced as of the new index", n[2].Replaced(s.Context(), before+1), false)
	})
}

func TestStalledNodeIsNoTarget(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newClusterWithWrites(WriteStatus{}, WriteStatus{CommitsStalled: true}, WriteStatus{})
		s.wantError(n[0].Transfer(s.Context(), n[1].id()), "cannot take over")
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

// A silent member makes each poll last a second, and under load a follower always lacks the entries in flight.
func TestHandOverUnderLoadWithASilentMember(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[2])
		s.net.blackhole(n[2].listen)
		s.net.raftDelay.Store(int64(20 * time.Millisecond))

		ctx, cancel := context.WithTimeout(s.Context(), 2*time.Second) // as in a shutdown
		var writer sync.WaitGroup
		defer writer.Wait()
		defer cancel()
		writer.Go(func() {
			for ctx.Err() == nil {
				n[0].raft.Apply(nil, 0)
				time.Sleep(5 * time.Millisecond)
			}
		})
		synctest.Wait()

		s.must(n[0].HandOver(ctx, ""))
		equal(s, "the successor's state", n[1].raft.State(), raft.Leader)
	})
}
