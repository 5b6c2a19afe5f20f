package membership

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReadyNodeDescribesAllMembers(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		for _, viewer := range n {
			for i, m := range n {
				got := viewer.describe(m)
				equal(s, "member", got, Member{
					ID: m.id(), Label: m.cfg.Label, Address: m.listen,
					Role: []string{"leader", "follower", "follower"}[i], Voter: true, Self: m == viewer, Applied: got.Applied,
					Reachable: true, Uptime: got.Uptime, Lag: got.Lag,
				})
				equal(s, "Uptime is positive", got.Uptime > 0, true)
			}
		}
		settle()
		equal(s, "Applied", n[1].describe(n[2]).Applied, int64(n[2].raft.AppliedIndex()))
		equal(s, "Lag", n[1].describe(n[2]).Lag, 0)
	})
}

// The IDs are random, so five nodes that are sorted by ID would pass in only one run of 120.
func TestMembersAreSortedByLabel(t *testing.T) {
	simulate(t, func(s *sim) {
		members := s.newCluster(5)[2].Members()
		equal(s, "members", len(members), 5)
		for i, m := range members {
			equal(s, "label", m.Label, fmt.Sprint("node-", i))
		}
	})
}

func TestReadyReportsMissingQuorum(t *testing.T) {
	simulate(t, func(s *sim) {
		n, nonVoter := s.newCluster(3), s.newNode()
		s.start(nonVoter)
		s.must(errOf(n[0].Add(s.Context(), nonVoter.listen)))
		s.stop(n...)
		s.start(n[0])
		equal(s, "Ready before the others had time to answer", n[0].Ready(false), error(errNoLeader))
		s.wantError(n[0].Ready(true), "waiting for the member list")
		settle()
		s.wantError(n[0].Ready(false), "no leader can be reached: 1 of 3 voting nodes found, 2 needed; check the network")
		s.waitLog(n[0], "no quorum; check the network")
	})
}

func TestFollowerThatStoresNothingFallsOutOfSync(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		settle()
		stuck := n[2]
		stuck.store.rejects.Store(true)
		s.commit(n[0])

		time.Sleep(maxLag / 2)
		equal(s, "InSync after a short delay", stuck.InSync(), nil)
		time.Sleep(maxLag)
		s.wantError(stuck.InSync(), "this node is 1 log entries behind the leader")
		equal(s, "Ready", stuck.Ready(true), nil)
		equal(s, "InSync of the other follower", n[1].InSync(), nil)

		stuck.store.rejects.Store(false)
		s.waitFor("the follower to catch up", func() bool { return stuck.InSync() == nil })
	})
}

// After a freeze or a partition, what the node knew of the leader says nothing about its lag.
func TestNodeWithoutRecentWordFromTheLeaderIsNotInSync(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[1].Close() // ends the refreshes
		time.Sleep(maxLag + time.Second)
		s.wantError(n[1].InSync(), "cannot ask the leader")
	})
}

func TestNodesStayInSyncThroughLoadAndLossOfAMember(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		settle() // a node can be ready a moment before it is in sync
		s.net.raftDelay.Store(int64(50 * time.Millisecond))
		keepBusy := func(leader *node, running ...*node) {
			for start := time.Now(); time.Since(start) < 2*maxLag; {
				s.commit(leader)
				for _, node := range running {
					equal(s, "InSync of "+node.cfg.Label, node.InSync(), nil)
				}
			}
		}
		keepBusy(n[0], n...)

		s.must(n[0].Transfer(s.Context(), n[1].id()))
		keepBusy(n[1], n...)

		s.stop(n[2])
		s.net.blackhole(n[2].listen)
		keepBusy(n[1], n[:2]...)
	})
}

func TestNonVoterIsNotInSync(t *testing.T) {
	simulate(t, func(s *sim) {
		a, j := s.newCluster(1)[0], s.newNode()
		s.start(j)
		s.must(errOf(a.Add(s.Context(), j.listen)))
		a.changer.lock <- struct{}{} // blocks the promotion
		settle()
		s.wantError(j.InSync(), "does not vote yet")
		equal(s, "Ready", j.Ready(true), nil)
		equal(s, "InSync of the only voter", a.InSync(), nil)

		<-a.changer.lock
		s.waitFor("the promotion", func() bool { return j.InSync() == nil })
	})
}

// The report of a missing quorum leads to a recovery that loses data.
func TestNodesThatAnswerAreNeverReportedMissing(t *testing.T) {
	for name, fault := range map[string]func(s *sim, n []*node) (viewers []*node){
		"the leader cannot commit": func(_ *sim, n []*node) []*node {
			n[0].leading.Store(false)
			settle()
			return n
		},
		"the others are slow to start": func(s *sim, n []*node) []*node {
			s.stop(n[1:]...)
			s.listen(n[1])
			s.listen(n[2])
			settle()
			return n[:1]
		},
		"this node has not asked": func(_ *sim, n []*node) []*node {
			n[0].Close() // ends the polls, as a freeze does
			settle()
			return n[:1]
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				for _, viewer := range fault(s, s.newCluster(3)) {
					equal(s, "Ready", viewer.Ready(false), error(errNoLeader))
					equal(s, "warnings about the quorum", viewer.log.Count("no quorum"), 0)
					for _, m := range viewer.Members() {
						equal(s, m.Label+" is unreachable", m.Role == RoleUnreachable, false)
					}
				}
			})
		})
	}
}

func TestMissingNodeIsReportedWhileTheLeaderCannotCommit(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		n[0].leading.Store(false)
		s.stop(n[2])
		settle()
		for _, viewer := range n[:2] {
			equal(s, "role of the stopped node", viewer.describe(n[2]).Role, RoleUnreachable)
		}
	})
}

func TestEntryVersionRisesWithLastUpgrade(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		for i, want := range []int{1, 1, 2} {
			n[i].cfg.Versions.Newest = 2 + i
			s.restart(n[i])
			settle()
			equal(s, "EntryVersion", s.waitCluster(n...).EntryVersion(), want)
		}
	})
}

func TestNewClusterStartsAtTheNewestCommonVersion(t *testing.T) {
	simulate(t, func(s *sim) {
		nodes := s.newNodes(3, 3)
		for i, newest := range []int{3, 2, 4} {
			nodes[i].cfg.Versions = VersionRange{1, newest}
		}
		s.start(nodes...)

		// A node can be elected as soon as it has the configuration, before it has polled any member.
		checked := make(map[*node]bool)
		s.waitFor("all nodes to have the configuration", func() bool {
			for _, n := range nodes {
				if !checked[n] && n.IsMember(n.id()) {
					checked[n] = true
					equal(s, "the first EntryVersion of "+n.cfg.Label, n.EntryVersion(), 2)
				}
			}
			return len(checked) == len(nodes)
		})
	})
}

func TestEntryVersionWithUnknownMember(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2, func(c *Config) { c.Versions = VersionRange{1, 2} })
		s.stop(n...)
		s.start(n[0])
		equal(s, "EntryVersion with the cached list", n[0].EntryVersion(), 2)
		s.stop(n[0])
		s.must(os.WriteFile(filepath.Join(n[0].cfg.Dir, memberFileName), []byte("corrupt"), 0o600))
		s.start(n[0])
		equal(s, "EntryVersion without it", n[0].EntryVersion(), 1)
	})
}

func TestChecksumsReachEveryNode(t *testing.T) {
	simulate(t, func(s *sim) {
		want := map[string]Checksum{}
		n := s.newCluster(3, func(c *Config) {
			sum := Checksum{Index: 7, Sum: math.MaxUint64 - uint64(len(want))}
			want[c.Identity.Get().ID], c.Checksum = sum, func() Checksum { return sum }
		})
		nonVoter := s.newNode()
		s.start(nonVoter)
		s.must(errOf(n[0].Add(s.Context(), nonVoter.listen)))
		for _, n := range n {
			equal(s, "Checksums", fmt.Sprint(n.Checksums()), fmt.Sprint(want))
		}
		s.stop(n...)
		s.start(n[0])
		want[n[1].id()], want[n[2].id()] = Checksum{}, Checksum{}
		equal(s, "Checksums after a restart", fmt.Sprint(n[0].Checksums()), fmt.Sprint(want))
	})
}
