package membership

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/semserver/semserver/cluster/internal/transport"
)

func TestNodesJoinExistingCluster(t *testing.T) {
	simulate(t, func(s *sim) {
		a := s.newCluster(1)[0]
		b, c := s.newNode(a), s.newNode(a)
		b.cfg.BootstrapExpect = 1 // ignored, because a cluster exists
		s.start(b, c)
		s.waitCluster(a, b, c)
	})
}

func TestAddThroughFollower(t *testing.T) {
	simulate(t, func(s *sim) {
		n := append(s.newCluster(2), s.newNode())
		s.start(n[2])
		for range 2 { // Add is idempotent
			id, err := n[1].Add(s.Context(), n[2].listen)
			s.must(err)
			equal(s, "ID", id, n[2].id())
			equal(s, "label right after Add", n[1].describe(n[2]).Label, n[2].cfg.Label)
			s.waitCluster(n...)
		}
	})
}

func TestAddRejectsWrongAddress(t *testing.T) {
	simulate(t, func(s *sim) {
		a, other := s.newCluster(1)[0], s.newCluster(1)[0]
		s.wantError(errOf(a.Add(s.Context(), s.newAddress())), "cannot reach")
		s.wantError(errOf(a.Add(s.Context(), other.listen)), "is not empty: it belongs to cluster")
		equal(s, "members", len(a.Members()), 1)
	})
}

func TestJoinRejections(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2)
		for want, configure := range map[string]func(*node){
			"give each its own --peer-advertise": func(j *node) { j.advertise = n[1].listen },
			"the leader cannot reach the node":   func(j *node) { j.advertise = s.newAddress() },
			"supports entry versions 2 to 3":     func(j *node) { j.cfg.Versions = VersionRange{2, 3} },
		} {
			j := s.newNode(n...)
			configure(j)
			s.start(j)
			s.waitLog(j, want)
		}
		s.waitCluster(n...)
	})
}

func TestUniqueLabelReplacesOnlyDeadMember(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3, uniqueLabels)
		j := s.newNode(n...)
		j.cfg.Label, j.cfg.UniqueLabel = n[2].cfg.Label, true
		s.start(j)
		settle()
		s.wantError(j.Ready(false), "join rejected: label")

		s.stop(n[2])
		s.listen(n[2]) // a member that is starting is alive
		settle()
		equal(s, "IsMember", n[0].IsMember(j.id()), false)

		s.stop(n[2])
		s.waitCluster(n[0], n[1], j)
	})
}

func TestRejectedAddIsNotRetried(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3, uniqueLabels)
		j := s.newNode()
		j.cfg.Label, j.cfg.UniqueLabel = n[2].cfg.Label, true
		s.start(j)
		s.wantError(errOf(n[0].Add(s.Context(), j.listen)), "is in use by node")
		s.stop(n[2])
		settle()
		equal(s, "IsMember", n[0].IsMember(j.id()), false)
	})
}

func TestSlowJoinerDoesNotBlockOtherChanges(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(3)
		silent := s.newAddress()
		s.net.blackhole(silent)
		go n[0].Add(s.Context(), silent)
		go n[0].changer.join(s.Context(), n[1].id(), silent)
		synctest.Wait()
		equal(s, "holders of the change lock", len(n[0].changer.lock), 0)
	})
}

func TestLeaderRejectsDuplicateOfMember(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2)
		duplicate := s.clone(n[1])
		s.listen(duplicate)
		s.must(duplicate.client.join(s.Context(), n[0].listen, rejoinTimeout))
		equal(s, "stop reason", codeOf(duplicate.self.stopError()), errDuplicate)
	})
}

// An added node also asks to join, so it can become a member in the middle of its own checks.
func TestNodeDoesNotConflictWithItself(t *testing.T) {
	simulate(t, func(s *sim) {
		n := s.newCluster(2, uniqueLabels)
		ids, _, err := n[0].changer.replaceable(s.Context(), n[1].self.info())
		s.must(err)
		equal(s, "conflicts", len(ids), 0)
	})
}

// evasiveNetwork answers each probe with a node that advertises yet another address.
type evasiveNetwork struct {
	Network
	probes int
}

func (n *evasiveNetwork) Call(_ context.Context, _ string, _, resp any) (transport.Peer, error) {
	n.probes++
	if n.probes > 100 {
		return transport.Peer{}, errTimeout
	}
	resp.(*response).Info.metadata = metadata{ID: "evasive", Address: fmt.Sprint("10.0.0.1:", n.probes)}
	return transport.Peer{}, nil
}

func TestLeaderFollowsOnlyOneAdvertisedAddress(t *testing.T) {
	network := &evasiveNetwork{}
	self := &localNode{Config: Config{Network: network}}
	c := &changer{self: self, client: client{self: self}}
	if _, err := c.checkJoiner(t.Context(), "", "10.0.0.1:0"); err == nil || network.probes != 2 {
		t.Errorf("got %v after %d probes, want an error after 2", err, network.probes)
	}
}
