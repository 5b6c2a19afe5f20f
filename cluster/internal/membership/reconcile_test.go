package membership

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestMovedMemberRejoins(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[2])
		s.net.blackhole(n[2].listen) // like the IP address of a deleted pod
		n[2].listen = s.newAddress()
		s.start(n[2])
		s.waitCluster(n...)
	})
}

func TestWholeClusterMoves(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n...)
		for i := range n {
			n[i].listen = s.newAddress()
		}
		for i := range n {
			n[i].cfg.Join = addresses(n...)
		}
		s.start(n...)
		leader := s.waitCluster(n...)

		// The addresses that discovery found must not hide a later move.
		follower := n[(slices.Index(n, leader)+1)%len(n)]
		follower.listen = s.newAddress()
		s.restart(follower)
		s.waitCluster(n...)
		for _, n := range n {
			s.must(errOf(n.client.probe(s.Context(), n.list.address(follower.id(), follower.listen))))
		}
	})
}

func TestMembersSwapAddresses(t *testing.T) {
	for name, first := range map[string]int{"leader and follower": 0, "two followers": 1} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newCluster(3)
				a, b := n[first], n[first+1]
				s.stop(a, b)
				a.listen, b.listen = b.listen, a.listen
				s.start(a, b)
				s.waitCluster(n...)

				// The new addresses count when a member is replaced.
				s.stop(a)
				s.wipe(a)
				s.start(a)
				s.waitCluster(n...)
			})
		})
	}
}

func TestMemberIsReplacedWhileItSwapsAddresses(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3, uniqueLabels)
		s.stop(n[1], n[2])
		n[1].listen, n[2].listen = n[2].listen, n[1].listen
		s.wipe(n[2])
		s.start(n[1], n[2])
		s.waitCluster(n...)
	})
}

func TestMemberMovesToTheAddressOfADeadOne(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n[1], n[2])
		n[1].listen = n[2].listen
		s.start(n[1])
		s.waitCluster(n...)

		n[2].listen = s.newAddress()
		s.start(n[2])
		s.waitCluster(n...)
	})
}

func TestNodeRejoinsIfItsEntryIsLost(t *testing.T) {
	simulate(t, func(s *sim) {
		n, j := s.newCluster(3), s.newNode()
		s.start(j)
		s.stop(n[1:]...)
		s.wantCode(errOf(n[0].Add(s.Context(), j.listen)), semaphore.CodeUncertain)
		equal(s, "has the uncommitted entry", j.IsMember(j.id()), true)
		s.stop(n[0])
		s.start(n[1:]...)
		s.waitCluster(append(n, j)...)
	})
}

func TestMemberStopsIfItFindsOnlyAnotherCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		n, other := s.newCluster(2), s.newCluster(1)
		s.stop(n...)
		n[0].cfg.Join = addresses(other...)
		s.start(n[0])
		s.wantError(s.waitStop(n[0]), "correct --join, or find out which cluster is current")
	})
}

func TestMemberToleratesWrongJoinAddress(t *testing.T) {
	simulate(t, func(s *sim) {
		n, other := s.newCluster(2), s.newCluster(1)
		n[1].cfg.Join = addresses(other...)
		s.restart(n[1])
		s.waitLog(n[1], "a join address belongs to another cluster")
		time.Sleep(2 * discoveryTimeout)
		s.waitCluster(n...)
	})
}

func TestNodeRefusesMembersWithoutACommonVersion(t *testing.T) {
	simulate(t, func(s *sim) {
		const refusal = "data versions 1 to 1, and this build needs 2 to 2; stop all nodes with the older build"
		n := s.newCluster(3)
		s.stop(n...)
		n[0].cfg.Versions = VersionRange{2, 2}
		s.start(n[:2]...)

		// Without the third node, only the new one's vote or leadership makes a quorum.
		for range 30 {
			time.Sleep(time.Second)
			if n[0].self.leading() {
				s.Fatal("the new node has become the leader of an old one")
			}
		}
		s.wantError(n[0].Ready(false), refusal)
		_, err := n[0].DialForward(s.Context(), n[1].self.id, n[1].self.address)
		s.wantError(err, refusal)
		s.waitLog(n[0], refusal)

		// The cached lists still have the old versions.
		s.stop(n[1])
		n[1].cfg.Versions = VersionRange{2, 2}
		n[2].cfg.Versions = VersionRange{2, 2}
		s.start(n[1:]...)
		equal(s, "EntryVersion", s.waitCluster(n...).EntryVersion(), 2)
	})
}

func TestLeaderReportsAMissingMemberWithoutACommonVersion(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		s.stop(n...)
		n[0].cfg.Versions = VersionRange{2, 2}
		n[1].cfg.Versions = VersionRange{2, 2}
		s.start(n[:2]...)
		report := n[2].cfg.Label + " has data versions 1 to 1"
		s.waitFor("the report", func() bool { return n[0].log.Count(report)+n[1].log.Count(report) > 0 })
	})
}

func TestSingleNodeSurvivesBriefJoinMismatches(t *testing.T) {
	simulate(t, func(s *sim) {
		other := s.newCluster(1)[0]
		s.stop(other)
		a := s.newCluster(1, func(c *Config) { c.Join = addresses(other) })[0]
		for i := range 2 {
			time.Sleep(logInterval)
			s.start(other)
			s.waitFor("the mismatch", func() bool { return a.log.Count("belongs to another cluster") > i })
			s.stop(other)
			s.must(a.self.stopError())
		}
	})
}

func TestLeaderWarnsWhileThereAreFewerVotersThanExpected(t *testing.T) {
	simulate(t, func(s *sim) {
		const warning = "fewer voters than --bootstrap-expect"
		a := s.newCluster(1)[0]
		a.cfg.BootstrapExpect = 2
		s.restart(a)
		s.waitFor("two warnings", func() bool { return a.log.Count(warning) == 2 })

		b := s.newNode()
		s.start(b)
		s.must(errOf(a.Add(s.Context(), b.listen)))
		b.store.rejects.Store(true) // it stays a non-voter
		s.commit(a)
		time.Sleep(2 * logInterval)
		equal(s, "the new node votes", a.describe(b).Voter, false)
		equal(s, "warnings", a.log.Count(warning), 2)
	})
}
