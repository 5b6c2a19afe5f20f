package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/storage"
	"github.com/semserver/semserver/cluster/transport"
)

// join asks the leader of a formed cluster to make this empty node a member. It is asked again until
// Raft has arrived here. It returns why the cluster refuses, where that will not pass by itself.
func (m *membership) join(ctx context.Context, existing sighting) (why string) {
	err := m.tryJoin(ctx, existing)
	var no *transport.Rejected
	switch {
	case err == nil:
		m.log.Debug("joined, waiting for the log", "cluster", existing.Cluster)
	case errors.As(err, &no) && errors.Is(told(no), storage.ErrRemoved):
		m.leave()
	case errors.As(err, &no) && !slices.Contains(passing(), told(no)):
		m.say(slog.LevelError, "the cluster does not take this node", "cluster", existing.Cluster, "reason", no.Reason)
		if err := m.disengage(existing.Cluster); err != nil {
			m.say(slog.LevelError, "cannot leave the cluster that does not take this node", "error", err)
		}
		return "the cluster does not take it: " + no.Reason
	default:
		m.say(slog.LevelInfo, "waiting for the cluster to take this node", "cluster", existing.Cluster, "error", err)
	}
	return ""
}

func (m *membership) tryJoin(ctx context.Context, existing sighting) error {
	leader := existing.Leader.Address
	if leader == "" {
		return errors.New("it has no leader now")
	}
	err := m.papers.change(func(id *storage.Identity) error {
		if id.Cluster != "" && id.Cluster != existing.Cluster {
			return fmt.Errorf("reserved for cluster %s", id.Cluster)
		}
		id.Cluster = existing.Cluster
		return nil
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	own := m.card()
	_, err = m.ask(ctx, leader, query{Ask: askJoin, Card: &own}, &struct{}{})
	return err
}

// admitMember makes a node a member without a vote, on the leader. It is asked again and again, also
// for nodes that are members already.
func (m *membership) admitMember(ctx context.Context, c card) error {
	a, err := m.acquaint(ctx, c.Address, c.Node)
	if err == nil {
		err = m.ours(a.card)
	}
	if err != nil {
		return err
	}
	return m.inTurn(ctx, func() error { return m.admitNow(ctx, a) })
}

func (m *membership) admitNow(ctx context.Context, a acquaintance) error {
	c := a.card
	s, member := find(m.configuration(), c.Node)
	switch {
	case s != a.was:
		return errBusy
	case a.twin:
		return errTwin
	case member:
		return m.readdress(ctx, s, c.Address)
	case c.Counted || m.removed(c.Node):
		return storage.ErrRemoved
	}
	if err := m.understands(c); err != nil {
		return err
	}
	if err := m.makeRoom(ctx, c); err != nil {
		return err
	}
	err := m.alter(ctx, func(patience time.Duration) raft.IndexFuture {
		return m.raft.AddNonvoter(raft.ServerID(c.Node), raft.ServerAddress(c.Address), 0, patience)
	})
	if err != nil {
		return fmt.Errorf("add node %s: %w", c.Node, err)
	}
	m.roster.note(c, time.Now())
	m.log.Info("node added", "node", c.Node, "label", c.Label, "address", c.Address)
	return nil
}

// makeRoom removes the members that a new node replaces: those whose address the new node has now, or
// whose name it was given. A voter that has lost its disk must go before it comes back as another
// node: what it has acknowledged is forgotten, and must not be counted on.
func (m *membership) makeRoom(ctx context.Context, c card) error {
	rivals := m.rivals(c)
	if len(rivals) == 0 {
		return nil
	}
	asked := time.Now()
	m.askMembers(ctx) // one that was down a moment ago may be back
	for _, s := range rivals {
		if string(s.ID) == m.papers.ID || m.roster.heardSince(string(s.ID), asked) {
			return contested(s, c)
		}
		if err := m.strike(ctx, s, asked); err != nil {
			return fmt.Errorf("remove node %s, which node %s replaces: %w", s.ID, c.Node, err)
		}
		known, _ := m.roster.of(string(s.ID))
		m.log.Info("removed a node that another replaces", "node", string(s.ID), "label", known.Label, "replaced_by", c.Node)
	}
	return nil
}

// readdress writes a member's present address into the configuration.
func (m *membership) readdress(ctx context.Context, s raft.Server, address string) error {
	if string(s.Address) == address {
		return nil
	}
	change := m.raft.AddVoter // it changes nothing but the address of who has a vote
	if s.Suffrage != raft.Voter {
		change = m.raft.AddNonvoter
	}
	err := m.alter(ctx, func(patience time.Duration) raft.IndexFuture {
		return change(s.ID, raft.ServerAddress(address), 0, patience)
	})
	if err != nil {
		return fmt.Errorf("change the address of node %s: %w", s.ID, err)
	}
	if string(s.Address) == string(s.ID) { // without peers it had none
		m.log.Info("node has an address for others", "node", string(s.ID), "address", address)
		return nil
	}
	m.log.Info("node has moved", "node", string(s.ID), "from", string(s.Address), "to", address)
	return nil
}

// add adds the empty node that waits at an address, on the leader, and returns its id.
func (m *membership) add(ctx context.Context, address string) (id string, err error) {
	a, err := m.acquaint(ctx, address, "")
	if err != nil {
		return "", err
	}
	err = m.inTurn(ctx, func() error {
		c, err := m.reserveFor(ctx, address)
		if err != nil {
			return err
		}
		if c.Node != a.Node {
			return errOpen // it knows now which cluster wants it, and will ask again
		}
		err = m.admitNow(ctx, a)
		for _, known := range passing() {
			if errors.Is(err, known) { // likewise
				return errOpen
			}
		}
		return err
	})
	return a.Node, err
}

// reserveFor reserves the empty node at an address for this cluster.
func (m *membership) reserveFor(ctx context.Context, address string) (card, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	q := query{
		Ask: askReserve, Cluster: m.papers.read().Cluster,
		Founder: storage.NodeAddr{Node: m.papers.ID, Address: m.network.Address()},
	}
	var c card
	_, err := m.ask(ctx, address, q, &c)
	var unasked transport.NotSent
	var no *transport.Rejected
	switch {
	case err == nil:
		return c, nil
	case errors.As(err, &unasked), errors.As(err, &no):
		return card{}, fmt.Errorf("ask the node at %s: %w", address, err)
	default:
		return card{}, errOpen
	}
}

// understands refuses a node that cannot read what the cluster writes.
func (m *membership) understands(c card) error {
	version, err := written(m.reads())
	if err != nil {
		return err
	}
	if version < c.Reads.Oldest || version > c.Reads.Newest {
		return fmt.Errorf("node %s reads versions %d to %d of entries, and this cluster writes %d", c.Node, c.Reads.Oldest, c.Reads.Newest, version)
	}
	return nil
}

// reads returns what each member reads, as far as it is known.
func (m *membership) reads() map[string]versions {
	known := map[string]versions{m.papers.ID: readable()}
	for _, s := range m.configuration() {
		if c, _ := m.roster.of(string(s.ID)); c.Node != "" {
			known[c.Node] = c.Reads
		}
	}
	return known
}
