package membership

// A reservation is a cluster ID in the identity of a node that has no Raft state yet. It is the node's promise to
// accept Raft connections from that cluster and from no other. A node is in one of these states:
//
//	free      no cluster ID
//	reserved  by a founder, by a leader that adds the node, or by the node itself before it asks to join
//	pinned    reserved, and the cluster has connected; only a restart makes it merely reserved again
//	member    it has Raft state, and its cluster ID never changes again
//
// Only a reserved node can become free again.
//
// Nodes can crash at any step, and nodes with different views can found clusters at the same time. Two rules keep
// the logs of such attempts apart:
//
//   - Every attempt has a new cluster ID. Only its founder bootstraps Raft with that ID, and only once.
//   - Raft connections require the same cluster ID on both ends, and the ID is on disk before the first one.

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
)

// reserve durably reserves this empty node for a cluster. It is idempotent. The founder is the node
// that asked for the reservation, or nil if this node is joining on its own initiative.
func (n *localNode) reserve(cluster string, founder *storage.NodeAddr) error {
	return n.Identity.Update(func(id *storage.Identity) error {
		switch {
		case id.Removed:
			return errRemoved
		case id.Cluster == cluster:
			return nil
		case n.hasState():
			return fmt.Errorf("node %s is not empty: it belongs to cluster %s", n.id, id.Cluster)
		case id.Cluster != "":
			return fmt.Errorf("node %s is reserved for another cluster (%s)", n.id, id.Cluster)
		}
		id.Cluster = cluster
		id.Founder = founder
		return nil
	})
}

// handleReserve serves opReserve for a founder, or for a leader that is adding this node.
func (b *bootstrapper) handleReserve(from transport.Peer, req request) error {
	switch {
	case from.Cluster == "":
		return errors.New("the caller has no cluster ID")
	case req.Target != b.self.id:
		return fmt.Errorf("reached node %s instead of node %s: check --peer-advertise", b.self.id, req.Target)
	case req.Expect != 0 && req.Expect != b.self.BootstrapExpect:
		return fmt.Errorf("node %s has --bootstrap-expect %d, not %d", b.self.id, b.self.BootstrapExpect, req.Expect)
	}

	founder := &storage.NodeAddr{Node: from.Node, Address: from.Address}
	if err := b.self.reserve(from.Cluster, founder); err != nil {
		return err
	}
	b.list.seed(req.Voters)
	return nil
}

// release cancels the reservation for cluster, unless it is pinned.
func (n *localNode) release(cluster string) {
	n.pinMu.Lock()
	defer n.pinMu.Unlock()
	if n.pinned.Load() {
		return
	}

	err := n.Identity.Set(func(id *storage.Identity) {
		if id.Cluster == cluster && !n.hasState() {
			id.Cluster = ""
			id.Founder = nil
		}
	})
	n.logIfError(slog.LevelError, "cannot release reservation", err)
}

// pin checks that cluster is this node's cluster, and prevents the release of the reservation until the process
// exits. Admit calls it before it accepts a connection. A Raft message can arrive on that connection at any later
// time. If the node had meanwhile joined another cluster, the message could corrupt that cluster's log.
func (n *localNode) pin(cluster string) error {
	n.pinMu.Lock()
	defer n.pinMu.Unlock()
	id := n.Identity.Get()
	switch {
	case id.Removed:
		return errRemoved
	case id.Cluster == "":
		return errNoCluster
	case id.Cluster != cluster:
		return fmt.Errorf("this node belongs to cluster %s, not to %q", id.Cluster, cluster)
	}
	n.pinned.Store(true)
	return nil
}

// reservationWatch frees a node that is reserved for a cluster that will never form.
type reservationWatch struct {
	cluster   string    // the reservation in the previous round, or ""
	lastAlive time.Time // when a round last found a sign of that cluster
}

// expire takes the nodes that a round has found. It releases the reservation if its founder has abandoned the
// attempt, or if there has been no sign of the cluster for discoveryTimeout.
func (w *reservationWatch) expire(self *localNode, nodes []probeResult) {
	id := self.Identity.Get()
	if id.Cluster != w.cluster {
		// The reservation has changed since the last round. This round's probes may be older than the new reservation, so
		// they cannot show that the founder has given up. Wait for the next round.
		w.cluster = id.Cluster
		w.lastAlive = time.Now()
		return
	}
	if id.Cluster == "" {
		return
	}

	var founder storage.NodeAddr // zero if this node has reserved itself in order to join
	if id.Founder != nil {
		founder = *id.Founder
	}

	// The attempt is alive while the cluster has a member, or its founder is still reserved for it.
	alive := slices.ContainsFunc(nodes, func(node probeResult) bool {
		return node.Cluster == id.Cluster && (node.HasState || node.ID == founder.Node)
	})
	if alive {
		w.lastAlive = time.Now()
		return
	}

	// The attempt shows no sign of life. If the founder has answered nevertheless, it has given up. If another node
	// has answered at the founder's address, the founder has lost its disk.
	founderMovedOn := slices.ContainsFunc(nodes, func(node probeResult) bool {
		return node.ID == founder.Node || node.dialed == founder.Address || node.Address == founder.Address
	})
	// If this node is the founder, the reservation is left over from before a restart. An attempt of the running
	// process would have ended within the round in which it started.
	ownAttempt := founder.Node == self.id
	expired := founderMovedOn || ownAttempt || time.Since(w.lastAlive) > discoveryTimeout
	if !expired {
		return
	}
	if self.pinned.Load() {
		self.logLimited(slog.LevelWarn, "waiting for the cluster that has connected to this node; to join another one, restart the node",
			"cluster", id.Cluster)
		return
	}
	self.release(id.Cluster)
}
