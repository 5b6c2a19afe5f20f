package membership

import (
	"fmt"
	"testing"
	"time"
)

func TestPreflightRejectsAnotherCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		a, other := s.newCluster(1)[0], s.newCluster(1)[0]
		s.stop(a, other)
		a.cfg.Join = addresses(other)
		s.listen(other) // counts even while it is starting
		s.listen(a)
		s.wantError(a.Preflight(), "--join leads to cluster "+other.cluster())
	})
}

func TestPreflightRejectsDuplicate(t *testing.T) {
	simulate(t, func(s *sim) {
		duplicate := s.clone(s.newCluster(1)[0])
		s.listen(duplicate)
		equal(s, "Preflight", codeOf(duplicate.Preflight()), errDuplicate)
	})
}

func TestPreflightIgnoresEmptyAndSilentNodes(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		empty, silent := s.newNode(a), s.newNode()
		s.net.blackhole(silent.listen)
		a.cfg.Join = addresses(a, empty, silent)
		s.stop(a)
		s.start(empty, a)
		s.waitCluster(a, empty)
	})
}

func TestDuplicateStopsBeforeItConnects(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		duplicate := s.clone(n[2])
		s.start(duplicate)
		equal(s, "stop reason", codeOf(s.waitStop(duplicate)), errDuplicate)
		equal(s, "DialRaft", errOf(duplicate.DialRaft(s.Context(), n[0].id(), n[0].listen)), errStarting)
		s.waitCluster(n...)
	})
}

func TestCopyThatIsStartingStopsNoRunningNode(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		duplicate := s.clone(a)
		a.cfg.Join = addresses(a, duplicate)
		s.restart(a)
		duplicate.cfg.Join = nil
		startRaft := s.listen(duplicate)
		s.waitLog(a, "runs on a copy")

		// Without a join address, the copy finds the original only once Raft runs.
		s.must(duplicate.Preflight())
		startRaft()
		equal(s, "stop reason", codeOf(s.waitStop(duplicate)), errDuplicate)
		time.Sleep(2 * logInterval)
		s.waitCluster(a)
	})
}

// runCopyUnnoticed returns an only voter and a younger copy of it. Both lead, and the original has just found the copy.
// The copy cannot reach the original until the network is healed.
func (s *sim) runCopyUnnoticed(expect int) (original, duplicate *node) {
	original = s.newCluster(1)[0]
	duplicate = s.clone(original)
	for _, n := range []*node{original, duplicate} {
		n.cfg.Join = addresses(original, duplicate)
		n.cfg.BootstrapExpect = expect
		s.net.blackhole(n.listen)
	}
	s.restart(original)
	time.Sleep(logInterval / 2) // so that the regular checks of the two are far apart
	s.start(duplicate)
	s.waitCluster(duplicate)

	s.net.heal(duplicate.listen)
	s.waitLog(original, "runs on a copy")
	return original, duplicate
}

func TestYoungerOfTwoRunningCopiesStops(t *testing.T) {
	for _, expect := range []int{1, 3} { // it decides how often a node looks for copies
		t.Run(fmt.Sprint("expect ", expect), func(t *testing.T) {
			simulate(t, func(s *sim) {
				original, duplicate := s.runCopyUnnoticed(expect)
				s.net.heal(original.listen)
				time.Sleep(listenTime - 100*time.Millisecond)
				equal(s, "stop reason of the copy", codeOf(duplicate.self.stopError()), errDuplicate)

				s.stop(duplicate)
				time.Sleep(2 * logInterval)
				equal(s, "stop reason of the original", original.self.stopError(), nil)
			})
		})
	}
}

func TestOlderCopyStopsIfTheYoungerCannotFindIt(t *testing.T) {
	simulate(t, func(s *sim) {
		original, _ := s.runCopyUnnoticed(1)
		time.Sleep(2 * listenTime)
		equal(s, "stop reason", codeOf(original.self.stopError()), errDuplicate)
	})
}

// The copy is from the time when the node was alone, so it elects itself.
func TestCopyStopsNoClusterOfSeveralVoters(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		duplicate := s.clone(a)
		b, c := s.newNode(a), s.newNode(a)
		s.start(b, c)
		s.waitCluster(a, b, c)

		s.stop(a)
		duplicate.cfg.Join = nil
		s.start(duplicate)
		s.waitCluster(duplicate)

		a.cfg.Join = addresses(duplicate, b, c)
		s.start(a)
		s.waitLog(a, "runs on a copy")
		settle()
		s.waitCluster(a, b, c)
	})
}

// The original and the copy are each listed at their own address. That happens when a supervisor, such as systemd,
// restarts a copy that has stopped itself.
func TestOnlyVoterDoesNotStartBesideARunningCopy(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		duplicate := s.clone(a)
		s.stop(a)
		s.start(duplicate)
		s.waitCluster(duplicate)

		a.cfg.Join = addresses(a, duplicate)
		s.listen(a)
		equal(s, "Preflight", codeOf(a.Preflight()), errDuplicate)
	})
}

func TestSlowChangeDoesNotStallMemberList(t *testing.T) {
	simulate(t, func(s *sim) {
		a, j := s.newCluster(1)[0], s.newNode()
		s.start(j)
		s.must(errOf(a.Add(s.Context(), j.listen)))
		a.changer.lock <- struct{}{} // blocks the promotion
		time.Sleep(changeTimeout)
		equal(s, "role", a.describe(j).Role, "follower")
	})
}

func TestPreflightChecksSoleVoterWithNonVoters(t *testing.T) {
	simulate(t, func(s *sim) {
		a, j := s.newCluster(1)[0], s.newNode()
		s.start(j)
		s.must(errOf(a.Add(s.Context(), j.listen)))
		duplicate := s.clone(a)
		s.listen(duplicate)
		equal(s, "Preflight", codeOf(duplicate.Preflight()), errDuplicate)
	})
}
