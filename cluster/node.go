package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

// deadlinePrecision is the shortest time between two checks for overdue calls. Each check goes through all calls.
const deadlinePrecision = 50 * time.Millisecond

// Node is one member of a cluster. It is safe for concurrent use.
type Node struct {
	cfg        Config
	id         string // Raft server ID
	store      *storage.Store
	network    *transport.Network // nil for a standalone node
	membership *membership.Manager
	raft       *raft.Raft
	transport  raft.Transport
	reloadMu   sync.Mutex // serializes reloadRaft

	// The request path; see buildRequestPath.
	peers        peers
	batcher      *batcher.Batcher
	forwarder    *forward.Client // active while this node follows
	followers    *forward.Server // active while this node leads
	proposer     *proposer
	stateMachine *stateMachine
	waiters      *waiters

	checksummer    *checksummer
	divergenceErr  atomic.Pointer[error] // see watchDivergence
	commitsStalled atomic.Bool           // see membership.WriteStatus; set by the watchdog
	raftChanged    chan struct{}         // capacity 1; wakes adjustElectionTimeout

	cancel     context.CancelFunc // stops the goroutines in wg and compaction
	wg         sync.WaitGroup
	compaction sync.WaitGroup // may block until Raft shuts down
}

var _ semaphore.Backend = (*Node)(nil)

// peers is the part of membership.Manager that the request path uses. Simulations replace it.
type peers interface {
	IsMember(id string) bool
	Leader() (id, address string)
	DialForward(ctx context.Context, id, address string) (net.Conn, error)
	EntryVersion() int
	Ready(hasLeader bool) error
}

// buildRequestPath creates the parts of the request path. It starts nothing.
func (n *Node) buildRequestPath(p peers) {
	cfg := n.cfg
	process := max(1, rand.Uint64()) // identifies this run of the node; see fsm.Session
	n.peers = p
	n.checksummer = newChecksummer()
	n.batcher = batcher.New(process, cfg.Limits, cfg.Clock.Monotonic)
	n.waiters = newWaiters(cfg, n.submit, n.leave)

	n.followers = forward.NewServer(forward.ServerConfig{
		NodeID:   n.id,
		IsMember: p.IsMember,
		Wake:     n.wake,
		Logger:   cfg.Logger,
	})
	replier := &replier{
		process: process,
		batcher: n.batcher,
		waiters: n.waiters,
		now:     cfg.Clock.Monotonic,
		metrics: cfg.Metrics,
	}
	n.forwarder = forward.NewClient(forward.ClientConfig{
		NodeID:        n.id,
		Process:       process,
		Batches:       n.batcher,
		Results:       replier,
		Leader:        p.Leader,
		Dial:          p.DialForward,
		LeaderTimeout: cfg.ElectionTimeout,
		Logger:        cfg.Logger,
	})

	n.stateMachine = &stateMachine{
		cfg:         cfg,
		nodeID:      n.id,
		process:     process,
		replier:     replier,
		checksummer: n.checksummer,
		followers:   n.followers,
		wake:        n.wake,
		expired:     n.reportExpired,
		beforeApply: n.store.BeforeApply,
	}
	n.stateMachine.setState(fsm.New())

	n.proposer = &proposer{
		cfg:         cfg,
		nodeID:      n.id,
		process:     process,
		batcher:     n.batcher,
		followers:   n.followers,
		checksummer: n.checksummer,
		view:        n.stateMachine.view.Load,
		version:     n.entryVersion,
		wakeCh:      make(chan struct{}, 1),
	}
}

// reportExpired reports expired leases on the leader only. A node leads only after it has applied all entries of
// earlier terms, so replaying the log reports nothing.
func (n *Node) reportExpired(leases []semaphore.Expiry) {
	if len(leases) == 0 || n.cfg.Expired == nil || !n.proposer.isLeader() {
		return
	}
	for _, e := range leases {
		n.cfg.Expired(e)
	}
}

// entryVersion returns the format version for a new log entry: the newest that all members support. While the member
// list is incomplete, peers.EntryVersion may return an older one. The state's current version is always safe to use,
// because the cluster switched to it only when all members supported it.
func (n *Node) entryVersion() int {
	return max(n.stateMachine.view.Load().version, n.peers.EntryVersion())
}

// Do implements semaphore.Backend. The requests are applied atomically.
func (n *Node) Do(requests []semaphore.Request) []semaphore.Reply {
	fitted, rejected, err := n.fitToVersion(requests)
	if err != nil {
		return n.errorReplies(requests, err)
	}

	call, ready := n.batcher.Add(n.Local().skipToHolders(fitted))
	if ready {
		n.wake()
	}

	replies, err := n.batcher.Wait(call)
	if err != nil {
		return n.errorReplies(requests, err)
	}
	for _, i := range rejected {
		replies[i].Err = errNeedsUpgrade
	}
	return replies
}

// errorReplies returns the replies to an abandoned call.
func (n *Node) errorReplies(requests []semaphore.Request, err error) []semaphore.Reply {
	replies := make([]semaphore.Reply, len(requests))
	if errors.Is(err, batcher.ErrUncertain) {
		for i, r := range requests {
			replies[i].Err = uncertainError(r)
		}
		n.cfg.Metrics.uncertain.Add(float64(len(requests)))
		return replies
	}

	if errors.Is(err, batcher.ErrNotApplied) {
		err = n.downError()
	}
	for i := range replies {
		replies[i].Err = err
	}
	return replies
}

// downError returns a CLUSTERDOWN error, which names the reason if the node knows it.
func (n *Node) downError() error {
	if reason := n.Ready(); reason != nil {
		return semaphore.Errorf(semaphore.CodeDown, "%v; the request was not applied", reason)
	}
	return semaphore.ErrDown
}

// Revoke implements semaphore.Backend.
func (n *Node) Revoke(key string, g *semaphore.Grant, keepPosition bool) {
	r := revoke(key, g)
	if keepPosition {
		r.Arrival = g.Arrival
	}
	n.submit(r)
}

// submit queues an internal request, which has no caller and no deadline.
func (n *Node) submit(request semaphore.Request) {
	ready := n.batcher.Submit(request)
	if ready {
		n.wake()
	}
}

// wake wakes the goroutine that sends batches: the forwarder on a follower, otherwise the proposer.
func (n *Node) wake() {
	if n.forwarder.Connected() && !n.proposer.isLeader() { // a new leader's old stream may still be open
		n.forwarder.Wake()
	} else {
		n.proposer.wake()
	}
}

// leave asks the leader, which may be this node, to disconnect this process.
func (n *Node) leave() {
	n.proposer.leaving.Store(true)
	n.proposer.wake()
	n.forwarder.Leave()
}

// enforceDeadlines fails overdue calls until ctx is canceled.
func (n *Node) enforceDeadlines(ctx context.Context) {
	repeat(ctx, nil, func() time.Duration {
		untilNext := n.batcher.AbandonOverdue(n.cfg.Hold)
		return max(untilNext, deadlinePrecision)
	})
}

// watchRaft wakes the proposer, the forwarder and adjustElectionTimeout whenever Raft's state or the leader changes, until
// ctx is canceled.
func (n *Node) watchRaft(ctx context.Context) {
	// Raft drops an observation if the channel is full. No change is missed, because all three read the current state.
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, changesLeadership)
	n.raft.RegisterObserver(observer)
	defer n.raft.DeregisterObserver(observer)

	for {
		// The first pass covers the changes since Raft has started.
		n.proposer.wake()
		n.forwarder.LeaderChanged()
		wakeup.Notify(n.raftChanged)

		select {
		case <-ctx.Done():
			return
		case <-observations:
		}
	}
}

func changesLeadership(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation:
		return true
	}
	return false
}

// Ready returns nil if the node can serve requests, and otherwise the reason. It does not block.
func (n *Node) Ready() error {
	if err := n.store.Health(); err != nil {
		return err
	}
	if err := n.divergenceErr.Load(); err != nil {
		return *err
	}
	hasLeader := n.proposer.isLeader() || n.forwarder.Connected()
	if err := n.peers.Ready(hasLeader); err != nil {
		return err
	}

	// A follower can be stuck although its leader is not. If it has missed a reply, it must first catch up with the log.
	if age := n.batcher.OldestBatchAge(); age >= maxCommitStall {
		return fmt.Errorf("this node's requests have had no result for %v", age.Truncate(time.Second))
	}
	return nil
}

// InSync is like Ready, but also fails until this node votes and has caught up. Only then is it safe to stop another
// node. A node that is ready but not in sync still serves requests, through the leader. See
// [membership.Manager.InSync].
func (n *Node) InSync() error {
	if err := n.Ready(); err != nil {
		return err
	}
	return n.membership.InSync()
}

// Members returns the members of the cluster, sorted by label. It does not block.
func (n *Node) Members() []membership.Member { return n.membership.Members() }

// Add adds the empty node at a peer address and returns its ID. See [membership.Manager.Add].
func (n *Node) Add(ctx context.Context, address string) (string, error) {
	return n.membership.Add(ctx, address)
}

// Remove removes a member by ID or label and reports whether it existed. See [membership.Manager.Remove].
func (n *Node) Remove(ctx context.Context, node string) (bool, error) {
	return n.membership.Remove(ctx, node)
}

// Transfer transfers leadership to a voter. See [membership.Manager.Transfer].
func (n *Node) Transfer(ctx context.Context, node string) error {
	return n.membership.Transfer(ctx, node)
}
