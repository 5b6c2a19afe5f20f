package membership

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/semserver/semserver/cluster/internal/storage"
)

func TestBootstrapWaitsForExpectedNodes(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(3, 3)
		s.start(n[:2]...)
		settle()
		s.wantError(n[0].Ready(false), "this node has not joined a cluster yet: found 2 of 3 expected nodes")
		equal(s, "mentions of loopback", n[0].log.Count("loopback"), 0)
		s.start(n[2])
		time.Sleep(400 * time.Millisecond)
		equal(s, "clusters formed", n[0].log.Count("cluster formed"), 1)
		s.waitCluster(n...)
	})
}

func TestBootstrapRequiresSameExpect(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(3, 3)
		n[2].cfg.BootstrapExpect = 2
		s.start(n...)
		settle()
		for _, n := range n {
			s.wantError(n.Ready(false), "has not joined a cluster yet: nodes disagree on --bootstrap-expect")
		}
		n[2].cfg.BootstrapExpect = 3
		s.restart(n[2])
		s.waitCluster(n...)
	})
}

func TestBootstrapRejectsDuplicateLabels(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(2, 2)
		for _, n := range n {
			n.cfg.Label, n.cfg.UniqueLabel = "same", true
		}
		s.start(n...)
		settle()
		for _, n := range n {
			s.wantError(n.Ready(false), `both have the label "same"`)
		}
	})
}

func TestFounderReportsUnreachableAddress(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(2, 2)
		n[1].advertise = s.newAddress()
		s.start(n...)
		settle()
		s.wantError(n[0].Ready(false), "reserve the node at "+n[1].advertise)
	})
}

func TestBootstrapIgnoresBadAddresses(t *testing.T) {
	simulate(t, func(s *sim) {
		silent := s.newAddress()
		s.net.blackhole(silent)
		s.newCluster(3, func(c *Config) { c.Join = append(c.Join, silent, s.newAddress(), "nonsense") })
	})
}

func TestBootstrapThroughOneSharedAddress(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(4, 4)
		for i := range n {
			n[i].cfg.Join = addresses(n[3]) // not the founder
		}
		s.start(n...)
		s.waitCluster(n...)
	})
}

func TestCompetingFoundersFormOneCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(4, 3)
		n[0].cfg.Join, n[1].cfg.Join = addresses(n[2:]...), addresses(n[2:]...)
		s.start(n[3], n[2], n[1], n[0])
		s.waitCluster(n...)
	})
}

func TestBootstrapSurvivesRestarts(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, func(s *sim) {
				rng := rand.New(rand.NewPCG(seed, 0))
				n := s.newNodes(4, 3)
				s.start(n...)
				for range 8 {
					time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
					s.restart(n[rng.IntN(len(n))])
				}
				s.waitCluster(n...)
			})
		})
	}
}

// reserveFor reserves nodes for cluster "x", as founder would.
func (s *sim) reserveFor(founder *node, nodes ...*node) {
	s.Helper()
	for _, n := range nodes {
		s.must(n.self.reserve("x", &storage.NodeAddr{Node: founder.id(), Address: founder.listen}))
	}
}

func TestReservationIsExclusiveUntilItExpires(t *testing.T) {
	simulate(t, func(s *sim) {
		founder, n := s.newNode(), s.newNode()
		s.start(n)
		s.reserveFor(founder, n, n)
		s.restart(n)
		settle()
		s.wantError(n.self.reserve("y", nil), "reserved for another cluster")
		time.Sleep(discoveryTimeout)
		equal(s, "reservation", n.cluster(), "")
	})
}

func TestFounderRestartReleasesReservations(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(2, 3)
		s.start(n...)
		s.reserveFor(n[0], n...)
		s.restart(n[0])
		settle()
		equal(s, "reservations", n[0].cluster()+n[1].cluster(), "")
	})
}

func TestWipedFounderReleasesReservations(t *testing.T) {
	simulate(t, func(s *sim) {
		founder, n := s.newNode(), s.newNode()
		s.start(n)
		s.reserveFor(founder, n)
		s.wipe(founder)
		s.start(founder)
		settle()
		equal(s, "reservation", n.cluster(), "")
	})
}

func TestFounderResumesAfterWritingFirstEntry(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(3, 3)
		n[1].cfg.Join, n[2].cfg.Join = addresses(n[2]), addresses(n[1]) // they know the founder only as a caller
		s.start(n[0])
		n[0].endpoint.blockRaft()
		s.start(n[1:]...)
		s.waitLog(n[0], "cluster formed")
		s.stop(n[0])
		time.Sleep(2 * discoveryTimeout) // the others release their reservations
		s.start(n[0])
		s.waitCluster(n...)
	})
}

func TestVoterWithoutLogReportsOnlyALostFounder(t *testing.T) {
	const stuck = "never received the log"
	simulate(t, func(s *sim) {
		n := s.newNodes(3, 3)
		s.start(n[0])
		n[0].endpoint.blockRaft()
		s.start(n[1:]...)
		s.waitLog(n[0], "cluster formed")
		s.stop(n[0], n[1])
		s.must(n[1].store.SetUint64([]byte("CurrentTerm"), 1)) // as if it had voted
		n[1].cfg.patience = shortPatience
		s.start(n[1])

		time.Sleep(shortPatience - time.Second)
		equal(s, "errors during a reboot of the founder", n[1].log.Count(stuck), 0)
		time.Sleep(shortPatience)
		equal(s, "errors", n[1].log.Count(stuck), 1)

		s.start(n[0])
		s.waitLog(n[1], "msg=resolved")
	})
}

func TestEmptyNodeDoesNotChooseBetweenClusters(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNode(s.newCluster(1)[0], s.newCluster(1)[0])
		s.start(n)
		settle()
		s.wantError(n.Ready(false), "the join addresses belong to different clusters")
		equal(s, "reservation", n.cluster(), "")
	})
}

func TestSpareNodesWaitForFormingCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(6, 3)
		for _, reserved := range n[:3] {
			s.listen(reserved)
		}
		s.reserveFor(n[0], n[:3]...)
		s.start(n[3:]...)
		settle()
		s.wantError(n[3].Ready(false), "is reserved for a cluster")
		s.restart(n[:3]...) // abandons the attempt
		s.waitCluster(n...)
	})
}

func TestLostFounderDoesNotBlockBootstrap(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNodes(5, 3)
		s.start(n[1:3]...)
		s.reserveFor(n[0], n[1:3]...)
		s.must(n[1].self.pin("x"))
		s.start(n[3:]...)
		s.waitCluster(n[2:]...)
	})
}

func TestEmptyNodeIgnoresForeignCaller(t *testing.T) {
	simulate(t, func(s *sim) {
		foreign, own := s.newCluster(3), s.newCluster(1)[0]
		s.stop(foreign[2], own)
		n := s.newNode(own)
		n.listen = foreign[2].listen // a reused address, which the foreign leader still probes
		s.start(n)
		settle()
		equal(s, "cluster", n.cluster(), "")
		s.start(own)
		s.waitCluster(own, n)
	})
}

func TestWipedSeedRejoins(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		for _, join := range [][]string{nil, addresses(n[2])} {
			s.stop(n[2])
			s.wipe(n[2])
			n[2].cfg.Join = join
			s.start(n[2])
			s.waitCluster(n...)
		}
	})
}

// newGrownCluster returns a running cluster that its first node has formed alone, and that the others have joined.
func (s *sim) newGrownCluster(size int, electionTimeout time.Duration) []*node {
	s.Helper()
	seed := s.newNode()
	seed.cfg.BootstrapExpect = 1
	nodes := []*node{seed}
	for len(nodes) < size {
		nodes = append(nodes, s.newNode(seed))
	}
	for _, n := range nodes {
		n.cfg.ElectionTimeout = electionTimeout
	}
	s.start(nodes...)
	s.waitCluster(nodes...)
	return nodes
}

func TestWipedSeedFormsNoSecondCluster(t *testing.T) {
	const usual = 500 * time.Millisecond
	for name, c := range map[string]struct {
		follower        bool
		down            time.Duration
		electionTimeout time.Duration
	}{
		"leader":                   {electionTimeout: usual},
		"leader, down for long":    {down: 3 * time.Minute, electionTimeout: usual},
		"leader, not missed yet":   {electionTimeout: 3 * listenTime},
		"follower":                 {follower: true, electionTimeout: usual},
		"follower, down for long":  {follower: true, down: 3 * time.Minute, electionTimeout: usual},
		"follower, slow heartbeat": {follower: true, down: 3 * time.Minute, electionTimeout: 3 * listenTime},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(s *sim) {
				n := s.newGrownCluster(3, c.electionTimeout)
				seed := n[0]
				if c.follower {
					s.must(seed.Transfer(s.Context(), ""))
				}
				equal(s, "the seed leads", s.waitCluster(n...) == seed, !c.follower)

				s.stop(seed)
				s.wipe(seed)
				time.Sleep(c.down)
				s.start(seed)
				settle()
				equal(s, "clusters formed", seed.log.Count("cluster formed"), 1)
				s.waitCluster(n...)
			})
		})
	}
}

func TestLoneFounderWaitsWhileAClusterCallsIt(t *testing.T) {
	simulate(t, func(s *sim) {
		old := s.newCluster(3)
		s.stop(old[2])
		n := s.newNode(s.newNode()) // its join address is dead, so it may not join just any caller
		n.listen = old[2].listen
		n.cfg.BootstrapExpect = 1
		s.start(n)
		time.Sleep(10 * listenTime)
		s.wantError(n.Ready(false), "a member of an existing cluster calls this node")

		s.stop(old...)
		s.waitCluster(n)
	})
}

func TestLoneFounderWaitsWhileAClusterCallsItOnOneConnection(t *testing.T) {
	simulate(t, func(s *sim) {
		member := s.newCluster(1)[0]
		n := s.newNode(s.newNode()) // its join address is dead, so it may not join just any caller
		n.cfg.BootstrapExpect = 1
		s.start(n)
		for range 20 {
			s.must(errOf(member.list.refreshClient().probe(s.Context(), n.listen)))
			time.Sleep(time.Second)
		}
		s.wantError(n.Ready(false), "a member of an existing cluster calls this node")
	})
}

func TestPausedFounderHasNotListened(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newNode()
		s.start(n)
		b := &bootstrapper{self: n.self} // the test runs its rounds
		equal(s, "first round", b.checkNoClusterCalls(), errListening)

		time.Sleep(2 * listenTime)
		equal(s, "round after the pause", b.checkNoClusterCalls(), errListening)
	})
}

func TestLowBootstrapExpectIsAnError(t *testing.T) {
	const tooLow = `level=ERROR msg="--bootstrap-expect is too low`
	simulate(t, func(s *sim) {
		n := s.newCluster(2)
		third, fourth := s.newNode(n...), s.newNode(n...)
		s.start(third)
		s.waitCluster(n[0], n[1], third)
		settle()
		equal(s, "errors with 2 of 3", n[1].log.Count(tooLow), 0)

		s.start(fourth)
		s.waitLog(n[0], tooLow)
		s.waitLog(n[1], tooLow)
		equal(s, "errors of a node that only joins", third.log.Count(tooLow), 0)

		s.must(errOf(n[0].Remove(s.Context(), fourth.id())))
		s.waitLog(n[1], `msg=resolved problem="--bootstrap-expect`)
	})
}
