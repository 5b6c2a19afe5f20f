package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/forward"
	"github.com/semserver/semserver/cluster/membership"
	"github.com/semserver/semserver/cluster/storage"
	"github.com/semserver/semserver/cluster/transport"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

const (
	// soloTimeout is the election timeout of a cluster of one: there is nobody to wait for.
	soloTimeout = 50 * time.Millisecond
	// sweepEvery is how often the node looks for callers who have waited long enough.
	sweepEvery = 50 * time.Millisecond
	// commitTimeout is how soon an idle leader tells its followers what has been committed last.
	commitTimeout = 25 * time.Millisecond
	// maxAppendEntries is how many entries go to a follower at once.
	maxAppendEntries = 32
	// trailingEntries are kept behind a snapshot at the least; see trail. They are more than a leader has ever sent
	// to a follower without an answer, or written without the others: what the logs agree about is among them.
	trailingEntries = 512
	// deadlinePoll is how often the node checks for overdue calls.
	deadlinePoll = 50 * time.Millisecond
	// drainTimeout is how long Close waits for what is in flight.
	drainTimeout = 2 * time.Second
)

// Node is one member of a cluster. It implements semaphore.Backend.
type Node struct {
	cfg          Config
	id           string // Raft server ID
	identity     *storage.IdentityStore
	store        *storage.Store
	network      *transport.Network // nil: a cluster of one that does not listen
	membership   *membership.Manager
	raft         *raft.Raft
	stateMachine *stateMachine
	batcher      *batcher
	waiters      *waiters
	proposer     *proposer
	followers    *forward.Server
	forwarder    *forward.Client
	started      chan struct{} // closed when all parts exist
	callPool     sync.Pool     // of *call

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

var _ semaphore.Backend = (*Node)(nil)

// Open starts a node on its data directory. The node is at once ready to be asked; it holds requests
// until it can decide them. The caller owns it and calls Close.
func Open(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	cfg = cfg.complete()
	store, err := openStorage(&cfg)
	if err != nil {
		return nil, err
	}
	n := assemble(cfg, store.Identity.Get(), store)
	if err := n.startRaft(); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	n.start()
	return n, nil
}

// assemble connects the parts of a node. Nothing runs yet.
func assemble(cfg Config, id storage.Identity, store *storage.Store) *Node {
	n := &Node{cfg: cfg, id: id.ID, identity: storage.NewIdentityStore(cfg.DataDir, id), store: store, started: make(chan struct{})}
	if store != nil {
		n.identity = store.Identity
	}
	n.membership = membership.New(n.membershipConfig()) // connect replaces it if the node has peers
	process := newIncarnation()
	n.callPool.New = func() any { return &call{done: make(chan struct{}, 1)} }
	n.batcher = newBatcher(process, cfg.Limits, cfg.Clock.Monotonic)
	n.waiters = newWaiters(cfg, n.submit, n.leave)
	n.followers = forward.NewServer(forward.ServerConfig{NodeID: id.ID, IsMember: n.isMember, Wake: n.wake, Logger: cfg.Logger})
	replier := &replier{process: process, batcher: n.batcher, waiters: n.waiters, now: cfg.Clock.Monotonic, metrics: cfg.Metrics}
	n.forwarder = forward.NewClient(forward.ClientConfig{
		NodeID: id.ID, Process: process, Batches: n.batcher, Results: replier,
		Leader: n.leader, Dial: n.dialLeader, LeaderTimeout: cfg.ElectionTimeout, Logger: cfg.Logger,
	})
	n.stateMachine = &stateMachine{
		nodeID: id.ID, process: process, clock: cfg.Clock, replier: replier, followers: n.followers,
		metrics: cfg.Metrics, fatal: cfg.Fatal, wake: n.wake, flushed: func(uint64) bool { return true },
	}
	n.stateMachine.setState(fsm.New())
	n.proposer = &proposer{
		nodeID: id.ID, process: process, clock: cfg.Clock, batcher: n.batcher, followers: n.followers,
		view: n.stateMachine.view.Load, version: n.entryVersion, grace: cfg.WaiterGrace, timeout: cfg.Hold,
		metrics: cfg.Metrics, log: cfg.Logger, wakeCh: make(chan struct{}, 1),
	}
	return n
}

func (n *Node) start() {
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.enforceDeadlines(ctx) })
	n.wg.Go(func() { n.snapshots(ctx) })
	n.wg.Go(func() { n.followers.Run(ctx) })
	if n.network != nil {
		n.wg.Go(func() { n.forwarder.Run(ctx) })
	}
	close(n.started)
	n.cfg.Metrics.watch(n)
}

// Do implements semaphore.Backend. The requests are applied atomically.
func (n *Node) Do(requests []semaphore.Request) []semaphore.Reply {
	c := n.callPool.Get().(*call)
	c.reset(requests, n.cfg.Clock.Monotonic())
	n.enqueue(c)
	<-c.done
	if c.err != nil { // the batcher may still hold the call, so it is not reused
		return n.errorReplies(requests, c.err)
	}
	replies := c.replies
	c.requests, c.replies = nil, nil
	n.callPool.Put(c)
	return replies
}

// errorReplies returns the replies to an abandoned call.
func (n *Node) errorReplies(requests []semaphore.Request, err error) []semaphore.Reply {
	if errors.Is(err, errNotApplied) {
		err = semaphore.ErrDown
		if reason := n.Ready(); reason != nil {
			err = semaphore.Errorf(semaphore.CodeDown, "%v; the request was not applied", reason)
		}
	}
	replies := make([]semaphore.Reply, len(requests))
	for i, r := range requests {
		replies[i].Err = err
		if errors.Is(err, errUnresolved) {
			replies[i].Err = uncertain(r)
			n.cfg.Metrics.uncertain.Inc()
		}
	}
	return replies
}

// Revoke implements semaphore.Backend.
func (n *Node) Revoke(key string, g *semaphore.Grant) { n.submit(revoke(key, g)) }

// submit queues an internal request, which has no caller and no deadline.
func (n *Node) submit(request semaphore.Request) {
	c := &call{}
	c.reset([]semaphore.Request{request}, n.cfg.Clock.Monotonic())
	n.enqueue(c)
}

func (n *Node) enqueue(c *call) {
	if n.batcher.add(c) {
		n.wake()
	}
}

// wake wakes the goroutine that sends batches: the forwarder on a follower, otherwise the proposer.
func (n *Node) wake() {
	if n.forwarder.Connected() {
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
	every(ctx, deadlinePoll, func() { n.batcher.abandonOverdue(n.cfg.Hold) })
}

func (n *Node) serveFollower(c net.Conn, peer transport.Peer) {
	select {
	case <-n.started:
		n.followers.Serve(c, peer.Node)
	default:
		c.Close()
	}
}

func (n *Node) isMember(id string) bool { return n.membership.IsMember(id) }

func (n *Node) leader() (id, address string) { return n.membership.Leader() }

func (n *Node) dialLeader(ctx context.Context, id, address string) (net.Conn, error) {
	return n.membership.DialForward(ctx, id, address)
}

// entryVersion returns the newest entry version that all members support.
func (n *Node) entryVersion() int { return n.membership.EntryVersion() }

// Ready returns nil if the node can serve requests, and otherwise the reason.
func (n *Node) Ready() error {
	if n.store != nil {
		if err := n.store.Health(); err != nil {
			return err
		}
	}
	return n.membership.Ready(n.proposer.isLeader() || n.forwarder.Connected())
}

// Close stops the node: what is in flight is given a moment to land, then callers are answered and
// everything is closed. Close returns when the last goroutine has ended.
func (n *Node) Close() error {
	n.patiently(func() bool { queued, inFlight := n.batcher.load(); return queued+inFlight == 0 })
	n.Halt()
	n.membership.Close()
	n.cancel()
	n.wg.Wait()
	n.patiently(func() bool { return n.proposer.futures.Load() == 0 })
	// Raft's calls to its peers end with the network: one that sends a large snapshot would be waited for.
	stopping := n.raft.Shutdown()
	err := n.disconnect()
	n.store.StopParallelWrites()
	err = errors.Join(err, stopping.Error())
	n.patiently(func() bool { return n.proposer.futures.Load() == 0 })
	return errors.Join(err, n.store.Close())
}

// Halt answers everybody who waits for a decision as far as it is known, and refuses further requests.
// Close does so, too; Halt is for whoever cannot wait any longer for the engine to decide.
func (n *Node) Halt() {
	n.batcher.close()
	n.waiters.close()
}

// patiently waits for a condition, but not for ever.
func (n *Node) patiently(done func() bool) {
	for deadline := time.Now().Add(drainTimeout); !done() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}
