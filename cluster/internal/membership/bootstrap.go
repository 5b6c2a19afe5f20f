package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// maxSeenPeers limits how many callers an empty node remembers.
const maxSeenPeers = 64

// bootstrapper brings an empty node into a cluster. It works in rounds. Each round probes the other nodes, and
// then does one of these:
//
//   - If there is a cluster, it asks the leader to add this node (join).
//   - If this node is reserved for a cluster that is forming, it waits (reservation.go).
//   - If there are BootstrapExpect empty nodes, the one with the lowest ID founds a cluster (form.go).
//
// The rounds end when the node has Raft state.
//
// For example, three empty nodes with the IDs A, B and C start with BootstrapExpect 3:
//
//  1. Node A finds only B, so both wait.
//  2. In a later round, A also finds C. Node A has the lowest ID, so it is the founder.
//  3. Node A picks a new cluster ID, and reserves itself, B and C for that ID. Each node stores the ID on disk.
//  4. Node A bootstraps Raft with three voters. Raft's own messages then give B and C their state.
//
// If C crashes before it is reserved, A releases its own reservation. Node B sees that in a later probe, and releases
// its reservation too. The next attempt has a new cluster ID. A fourth node that starts after step 4 finds the
// cluster, and joins it.
type bootstrapper struct {
	self   *localNode
	client client
	list   *memberList

	// Used only by step.
	gossip      []string         // addresses that other empty nodes reported in the previous round
	reservation reservationWatch // decides when to give up a reservation
	listened    time.Duration    // time spent listening without a memberCall; see checkNoClusterCalls
	lastListen  time.Time        // when listened was last raised

	memberCall atomic.Pointer[memberCall] // the latest one, or nil; written by recordConnection

	mu      sync.Mutex
	seen    map[string]time.Time // last call from each peer address; at most maxSeenPeers
	blocker error                // why the previous round failed, if known
}

// memberCall is a connection to this empty node from a node that has a cluster ID. A node that has lost its disk gets
// such calls from the members of its old cluster.
type memberCall struct {
	address string
	at      time.Time
}

// step runs one round and returns how long to wait before the next.
func (b *bootstrapper) step(ctx context.Context) time.Duration {
	nodes := b.discover(ctx)
	b.reservation.expire(b.self, nodes)
	err := b.joinOrForm(ctx, nodes)

	b.mu.Lock()
	b.blocker = err
	b.mu.Unlock()

	if errors.Is(err, errJoinRejected) {
		return b.self.interval() // retry slowly, because each attempt writes a reservation to disk and releases it
	}
	return b.self.interval() / 3
}

// joinOrForm acts on the nodes that a round has found. It returns what keeps this node out of a cluster, or nil
// if the node only has to wait.
func (b *bootstrapper) joinOrForm(ctx context.Context, nodes []probeResult) error {
	reserved := b.self.cluster()
	existing, err := existingCluster(nodes, reserved)
	if err != nil {
		b.self.logIfError(slog.LevelError, "cannot join", err)
		return err
	}

	if existing != "" {
		return b.join(ctx, existing, nodes)
	}
	if reserved != "" {
		return nil // the founder has not bootstrapped Raft yet
	}
	if b.self.BootstrapExpect > 0 {
		return b.form(ctx, nodes)
	}
	b.self.logLimited(slog.LevelInfo, "waiting for a cluster to join", "join", b.self.Join, "peer_address", b.self.address)
	return nil
}

// discover probes the join addresses, the nodes that have probed this one, and the nodes that those know of.
// Empty nodes thus all find each other, even if they share only one join address.
func (b *bootstrapper) discover(ctx context.Context) []probeResult {
	member, calls := b.callingMember()
	if calls && b.mayJoinClusterOf(ctx, member) {
		b.sawPeer(member)
	}

	// A node with neither Join nor BootstrapExpect waits for an operator's SEM.NODE ADD. It ignores the addresses
	// that it has learned, so that it does not join a cluster just because a member has probed it.
	waitsForAdd := len(b.self.Join) == 0 && b.self.BootstrapExpect == 0
	var learned []string
	if !waitsForAdd {
		learned = slices.Concat(b.seenPeers(), b.gossip)
	}
	nodes := b.client.discover(ctx, learned...)

	b.gossip = nil
	for _, node := range nodes {
		b.gossip = append(b.gossip, node.Peers...)
	}
	return nodes
}

// mayJoinClusterOf reports whether this node may join the cluster of a member that has called it. The call alone is
// not enough, because the member may be looking for another node that used to have this node's address.
func (b *bootstrapper) mayJoinClusterOf(ctx context.Context, caller string) bool {
	info, err := b.client.probe(ctx, caller)
	if err == nil && info.ListsCaller { // the caller's configuration has this node
		return true
	}
	return b.isSeed(ctx)
}

// isSeed reports whether the join addresses lead only to this node. That is typical of the first node of a cluster,
// which the others were told to join. If such a node loses its disk, it has no address to ask, and can find its
// cluster only through the members that call it.
func (b *bootstrapper) isSeed(ctx context.Context) bool {
	for _, address := range b.self.Join {
		info, err := b.client.probe(ctx, address)
		if err != nil || info.Process != b.self.process {
			return false
		}
	}

	// A DNS name may stand for further nodes, which only probeAll finds.
	others := b.client.probeAll(ctx, b.self.Join)
	return len(others) == 0
}

// existingCluster returns the ID of the formed cluster among nodes, or "". A reserved node considers
// only the cluster that it is reserved for.
func existingCluster(nodes []probeResult, reserved string) (string, error) {
	var first probeResult
	for _, node := range nodes {
		if !node.HasState {
			continue
		}
		if reserved != "" && node.Cluster != reserved {
			continue
		}

		if first.Cluster == "" {
			first = node
		}
		if node.Cluster != first.Cluster {
			return "", fmt.Errorf("the join addresses belong to different clusters: %s at %s, %s at %s",
				first.Cluster, first.dialed, node.Cluster, node.dialed)
		}
	}
	return first.Cluster, nil
}

// join asks the leader of a cluster to add this node. After a rejection it releases the reservation and returns
// errJoinRejected. It returns nil after a temporary failure. The next round tries again either way.
func (b *bootstrapper) join(ctx context.Context, cluster string, nodes []probeResult) error {
	err := b.requestJoin(ctx, cluster, nodes)
	if err == nil {
		return nil
	}
	if temporary(err) {
		b.self.logIfError(slog.LevelInfo, "waiting for the cluster to add this node", err)
		return nil
	}

	// Only warn, because most rejections are transient. For example, the leader cannot resolve the name of a new pod for
	// the first few seconds. If the rejections go on, the node stays not ready, and the server logs that as an error.
	b.self.logLimited(slog.LevelWarn, "cannot join yet; retrying", "cluster", cluster, "error", err)
	b.self.release(cluster)
	return fmt.Errorf("%w: %w", errJoinRejected, err)
}

// requestJoin reserves this node for a cluster, so that it accepts the cluster's Raft connections, and then sends
// the join request.
func (b *bootstrapper) requestJoin(ctx context.Context, cluster string, nodes []probeResult) error {
	leader := b.client.leaderAmong(nodes, cluster)
	listed := slices.ContainsFunc(nodes, func(node probeResult) bool {
		return node.Cluster == cluster && node.ListsCaller
	})

	// Do not reserve this node for a cluster without a leader, because its founder may still give up on it. The
	// exception is a cluster whose configuration lists this node. That happens if the founder was down until this
	// node's reservation expired, and the cluster may need this node's vote to elect a leader.
	if leader == "" && !listed {
		return errNoLeader
	}

	if err := b.self.reserve(cluster, nil); err != nil {
		return err
	}
	return b.client.join(ctx, leader, changeTimeout)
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

// recordCaller records that another node has probed this one. It returns the addresses of the earlier callers. The
// response to the probe includes them, so that empty nodes learn of each other.
func (b *bootstrapper) recordCaller(from transport.Peer) []string {
	earlier := b.seenPeers()
	if from.Cluster == "" { // a caller with a cluster ID must first pass mayJoinClusterOf, in the next round
		b.sawPeer(from.Address)
	}
	return earlier
}

// recordConnection records a memberCall if this node is empty and the peer has a cluster ID. Every connection and
// request counts, not only probes: a follower that still takes this address for its leader's may send no probes.
func (b *bootstrapper) recordConnection(from transport.Peer) {
	if b.self.hasState() || from.Cluster == "" || from.Node == b.self.id {
		return
	}
	b.memberCall.Store(&memberCall{address: from.Address, at: time.Now()})
}

// callingMember returns the address of the latest memberCall, if that was within listenTime.
func (b *bootstrapper) callingMember() (address string, ok bool) {
	call := b.memberCall.Load()
	if call == nil || time.Since(call.at) >= listenTime {
		return "", false
	}
	return call.address, true
}

// sawPeer remembers the address of a caller for discoveryTimeout.
func (b *bootstrapper) sawPeer(address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, known := b.seen[address]
	if known || len(b.seen) < maxSeenPeers {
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
