package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
)

// maxSeenPeers limits how many callers an empty node remembers.
const maxSeenPeers = 64

// bootstrapper brings an empty node into a cluster. It joins an existing cluster if discovery finds
// one. Otherwise it waits for BootstrapExpect empty nodes, like Consul's -bootstrap-expect. The node
// with the lowest ID is the founder. It generates a cluster ID, reserves the others for that ID, and
// bootstraps Raft with all of them as voters.
//
// Nodes can crash at any step, and nodes with different views can found clusters at the same time.
// Two rules keep the logs of such attempts apart:
//
//   - Every attempt has a new cluster ID. Only its founder bootstraps Raft with that ID, and only once.
//   - Raft connections require the same cluster ID on both ends. The ID is on disk before the first
//     connection, and it never changes once the node has Raft state.
//
// Disjoint groups of BootstrapExpect nodes that cannot see each other can each form a cluster.
type bootstrapper struct {
	self   *localNode
	client client
	list   *memberList

	// Used only by step.
	gossip    []string  // addresses that other empty nodes reported in the previous round
	reserved  string    // the reservation in the previous round
	confirmed time.Time // when discovery last confirmed that reservation

	clusterCaller atomic.Pointer[string] // address of the latest caller that has a cluster ID

	mu      sync.Mutex
	seen    map[string]time.Time // last call from each peer address
	blocker error                // why the previous round failed, if known
}

// step runs one round and returns how long to wait before the next.
func (b *bootstrapper) step(ctx context.Context) time.Duration {
	if caller := b.clusterCaller.Swap(nil); caller != nil && b.mayFollow(ctx, *caller) {
		b.sawPeer(*caller)
	}
	// A node that waits for SEM.NODE ADD must not join a cluster that has merely probed it.
	var extra []string
	if len(b.self.Join) > 0 || b.self.BootstrapExpect > 0 {
		extra = slices.Concat(b.seenPeers(), b.gossip)
	}
	nodes := b.client.discover(ctx, extra...)
	b.gossip = nil
	for _, node := range nodes {
		b.gossip = append(b.gossip, node.Peers...)
	}
	b.expireReservation(nodes)

	pause := b.self.interval() / 3
	reserved := b.self.cluster()
	existing, err := existingCluster(nodes, reserved)
	switch {
	case err != nil:
		b.self.logIfError(slog.LevelError, "cannot join", err)
	case existing != "":
		if err = b.join(ctx, existing, nodes); err != nil {
			pause = b.self.interval() // every rejected attempt writes the identity twice
		}
	case reserved != "": // wait for the founder
	case b.self.BootstrapExpect > 0:
		err = b.form(ctx, nodes)
	default:
		b.self.logLimited(slog.LevelInfo, "waiting for a cluster to join", "join", b.self.Join, "peer_address", b.self.address)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.blocker = err
	return pause
}

// mayFollow reports whether this node may join the cluster of a caller, which could be probing a reused
// address. It may if the cluster lists it, or if it is a seed: its join addresses name no other node.
func (b *bootstrapper) mayFollow(ctx context.Context, caller string) bool {
	probe := func(address string) nodeInfo { info, _ := b.client.probe(ctx, address); return info }
	isOther := func(address string) bool { return probe(address).Process != b.self.process }
	return probe(caller).ListsCaller ||
		!slices.ContainsFunc(b.self.Join, isOther) && len(b.client.probeAll(ctx, b.self.Join)) == 0 // expands DNS names
}

// status explains why the node is not in a cluster yet.
func (b *bootstrapper) status() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.blocker == nil {
		return errNoCluster
	}
	return fmt.Errorf("%w: %w", errNoCluster, b.blocker)
}

// existingCluster returns the ID of the formed cluster among nodes, or "". A reserved node considers
// only the cluster that it is reserved for.
func existingCluster(nodes []probeResult, reserved string) (string, error) {
	var first probeResult
	for _, node := range nodes {
		switch {
		case !node.HasState || reserved != "" && node.Cluster != reserved:
		case first.Cluster == "":
			first = node
		case first.Cluster != node.Cluster:
			return "", fmt.Errorf("the join addresses belong to different clusters: %s at %s, %s at %s", first.Cluster, first.dialed, node.Cluster, node.dialed)
		}
	}
	return first.Cluster, nil
}

// join asks the leader of a cluster to add this node. It returns an error only for a rejection, after
// releasing the reservation. The next round tries again either way.
func (b *bootstrapper) join(ctx context.Context, cluster string, nodes []probeResult) error {
	// A cluster without a leader may be about to be abandoned, so do not reserve for it. The exception is
	// one that lists this node: its founder was down until the reservation expired, and now needs votes.
	listed := slices.ContainsFunc(nodes, func(n probeResult) bool { return n.Cluster == cluster && n.ListsCaller })
	var err error = errNoLeader
	if leader := b.client.leaderAmong(nodes, cluster); leader != "" || listed {
		if err = b.self.reserve(cluster, nil); err == nil {
			err = b.client.join(ctx, leader, changeTimeout)
		}
	}
	if err == nil || temporary(err) {
		b.self.logIfError(slog.LevelInfo, "waiting for the cluster to add this node", err)
		return nil
	}
	b.self.logLimited(slog.LevelError, "join rejected", "cluster", cluster, "error", err)
	b.self.release(cluster)
	return fmt.Errorf("join rejected: %w", err)
}

// form founds a cluster if there are enough empty nodes, this one has the lowest ID, and no other
// attempt is in progress.
func (b *bootstrapper) form(ctx context.Context, nodes []probeResult) error {
	expect := b.self.BootstrapExpect
	empty := []nodeInfo{b.self.info()}
	for _, node := range nodes {
		switch {
		case node.HasState || node.Expect == 0:
		case node.Expect != expect:
			err := fmt.Errorf("nodes disagree on --bootstrap-expect: %d here, %d at %s", expect, node.Expect, node.Address)
			b.self.logIfError(slog.LevelError, "cannot form a cluster", err)
			return err
		case node.Cluster == "":
			empty = append(empty, node.nodeInfo)
		case !node.Pinned: // the reservation will either expire or lead to a cluster to join
			return fmt.Errorf("the node at %s is reserved for a cluster that is forming", node.Address)
		}
	}
	if len(empty) < expect {
		b.self.logLimited(slog.LevelInfo, "waiting for nodes to form a cluster", "expected", expect, "seen", len(empty), "join", b.self.Join)
		return fmt.Errorf("found %d of %d expected nodes", len(empty), expect)
	}
	slices.SortFunc(empty, func(a, b nodeInfo) int { return cmp.Compare(a.ID, b.ID) })
	voters := empty[:expect]
	if err := checkDistinct(voters); err != nil || voters[0].ID != b.self.id {
		b.self.logIfError(slog.LevelError, "cannot form a cluster", err)
		return err
	}
	err := b.bootstrap(ctx, voters)
	b.self.logIfError(slog.LevelInfo, "bootstrap failed; retrying", err)
	return err
}

func checkDistinct(nodes []nodeInfo) error {
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			if a.Address == b.Address {
				return fmt.Errorf("nodes %s and %s both advertise %s; give each its own --peer-advertise", a.ID, b.ID, a.Address)
			}
			if sameLabel(a.metadata, b.metadata) {
				return fmt.Errorf("the nodes at %s and %s both have the label %q; give each its own --node-id", a.Address, b.Address, a.Label)
			}
		}
	}
	return nil
}

// bootstrap makes one attempt to form a cluster of voters, the first of which is this node. After a
// failure the others release their reservations in expireReservation.
func (b *bootstrapper) bootstrap(ctx context.Context, voters []nodeInfo) error {
	cluster := storage.NewID()
	if err := b.self.reserve(cluster, &storage.NodeAddr{Node: b.self.id, Address: b.self.address}); err != nil {
		return err
	}
	var members []metadata
	for _, node := range voters {
		members = append(members, node.metadata)
	}
	b.list.seed(members)
	for _, node := range voters[1:] {
		if err := b.client.reserve(ctx, node, members); err != nil {
			b.self.release(cluster)
			return err
		}
	}
	var config raft.Configuration
	for _, node := range voters {
		config.Servers = append(config.Servers, raft.Server{ID: raft.ServerID(node.ID), Address: raft.ServerAddress(node.Address)})
	}
	if err := b.self.raft.BootstrapCluster(config).Error(); err != nil {
		// The first entry may be on disk, so the reservation must stay. The next start finds out.
		b.self.stop(fmt.Errorf("bootstrap raft: %w", err))
		return nil
	}
	b.self.Logger.Info("cluster formed", "cluster", cluster, "nodes", len(voters))
	return nil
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
	if err := b.self.reserve(from.Cluster, &storage.NodeAddr{Node: from.Node, Address: from.Address}); err != nil {
		return err
	}
	b.list.seed(req.Voters)
	return nil
}

// expireReservation releases the reservation if its founder has abandoned the attempt, or if there has
// been no sign of the cluster for discoveryTimeout.
func (b *bootstrapper) expireReservation(nodes []probeResult) {
	id := b.self.Identity.Get()
	if id.Cluster == "" || id.Cluster != b.reserved { // the probes may predate a new reservation
		b.reserved, b.confirmed = id.Cluster, time.Now()
		return
	}
	founder := cmp.Or(id.Founder, &storage.NodeAddr{})
	abandoned := founder.Node == b.self.id // this node restarted during its own attempt
	for _, node := range nodes {
		switch {
		case node.Cluster == id.Cluster && (node.HasState || node.ID == founder.Node):
			b.confirmed = time.Now()
			return
		case node.ID == founder.Node, node.dialed == founder.Address, node.Address == founder.Address:
			abandoned = true // the founder gave up or lost its disk
		}
	}
	if abandoned || time.Since(b.confirmed) > discoveryTimeout {
		b.self.release(id.Cluster)
	}
}

// sawPeer remembers the address of a caller. Empty nodes pass these addresses on, so they all find each
// other even if they share only one join address.
func (b *bootstrapper) sawPeer(address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, known := b.seen[address]; known || len(b.seen) < maxSeenPeers {
		b.seen[address] = time.Now()
	}
}

// seenPeers returns the addresses of recent callers.
func (b *bootstrapper) seenPeers() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.seen, func(_ string, at time.Time) bool { return time.Since(at) > discoveryTimeout })
	return slices.Collect(maps.Keys(b.seen))
}
