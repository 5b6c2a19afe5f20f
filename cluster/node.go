package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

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
	// drainTimeout is how long Close waits for what is in flight.
	drainTimeout = 2 * time.Second
)

// Node is one member of a cluster. It implements semaphore.Backend.
type Node struct {
	cfg        Config
	id         string // Raft server ID
	identity   *storage.IdentityStore
	store      *storage.Store
	network    *transport.Network // nil: a cluster of one that does not listen
	membership *membership.Manager
	raft       *raft.Raft
	machine    *machine
	queue      *queue
	waits      *waits
	proposer   *proposer
	guests     *guests
	forward    *forwarder    // nil: a cluster of one that does not listen
	begun      chan struct{} // closed when all parts are there
	idle       sync.Pool     // of *run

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

// assemble connects the parts of a node; nothing runs yet.
func assemble(cfg Config, id storage.Identity, store *storage.Store) *Node {
	n := &Node{cfg: cfg, id: id.ID, identity: storage.NewIdentityStore(cfg.DataDir, id), store: store, begun: make(chan struct{})}
	if store != nil {
		n.identity = store.Identity
	}
	n.membership = membership.New(n.membershipConfig()) // connect replaces it if the node has peers
	n.idle.New = func() any { return emptyRun() }
	n.queue = newQueue(newIncarnation(), cfg.Limits)
	n.waits = newWaits(n.submit, n.again, func(r *run) { n.queued(r) }, cfg.Clock.Monotonic, cfg.WaiterGrace, cfg.Metrics)
	n.guests = newGuests(cfg.PeerListen == "")
	n.proposer = &proposer{
		clock: cfg.Clock, queue: n.queue, guests: n.guests, grace: cfg.WaiterGrace, enqueue: cfg.Hold,
		metrics: cfg.Metrics, log: cfg.Logger, wake: make(chan struct{}, 1),
	}
	n.machine = &machine{
		incarnation: n.queue.incarnation, clock: cfg.Clock, queue: n.queue, waits: n.waits, guests: n.guests,
		metrics: cfg.Metrics, opened: n.opened, deposed: n.deposed, progress: n.nudge, fatal: cfg.Fatal,
		flushed: func(uint64) bool { return true },
	}
	n.proposer.view = n.machine.published.Load
	n.machine.start()
	n.waits.part = n.part
	if cfg.PeerListen != "" {
		n.forward = &forwarder{
			self: id.ID, queue: n.queue, replied: n.machine.replied, ended: n.machine.ended,
			leader: n.leader, parting: n.waits.isParting, dial: n.dialLeader, clock: cfg.Clock, log: cfg.Logger,
			wake: make(chan struct{}, 1), released: n.proposer.nudge, patience: cfg.ElectionTimeout,
		}
	}
	return n
}

func (n *Node) start() {
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.sweep(ctx) })
	n.wg.Go(func() { n.snapshots(ctx) })
	if n.network != nil {
		n.wg.Go(func() { n.forward.run(ctx) })
		n.wg.Go(func() { n.lookAfterGuests(ctx) })
	}
	close(n.begun)
	n.cfg.Metrics.watch(n)
}

// Do implements semaphore.Backend.
func (n *Node) Do(requests []semaphore.Request) []semaphore.Reply {
	r := n.idle.Get().(*run)
	r.begin(requests, n.cfg.Clock.Monotonic())
	if !n.queued(r) {
		return failures(requests, stopped)
	}
	<-r.settled
	if r.state.Load() == abandoned { // others still look after it
		switch r.failure {
		case unknown:
			n.cfg.Metrics.uncertain.Add(float64(len(requests)))
		case notApplied:
			return refusals(requests, n.undecided())
		}
		return failures(requests, r.failure)
	}
	replies := r.replies
	r.requests, r.replies = nil, nil
	n.idle.Put(r)
	return replies
}

// undecided tells a caller whose request was certainly not applied what the node lacks, if it still does.
func (n *Node) undecided() error {
	if why := n.Ready(); why != nil {
		return semaphore.Errorf(semaphore.CodeDown, "%v; the request was not applied", why)
	}
	return semaphore.ErrDown
}

// queued hands a run to the proposer; false: the node is closed.
func (n *Node) queued(r *run) bool {
	accepted, room := n.queue.add(r)
	if room {
		n.nudge()
	}
	return accepted
}

// nudge makes whoever takes runs from the queue look again: the forwarder while another node leads.
func (n *Node) nudge() {
	if n.forward != nil && n.forward.attached.Load() {
		n.forward.nudge()
		return
	}
	n.proposer.nudge()
}

// opened starts this node's leadership.
func (n *Node) opened(l leadership, waiting []uint64) {
	n.proposer.opened(l, waiting)
	if n.waits.isParting() { // nobody else would say so
		n.guests.retire(n.queue.incarnation)
	}
}

// deposed ends leaderships of earlier terms than this one.
func (n *Node) deposed(term uint64) {
	n.proposer.deposed(term)
	n.guests.dismiss(term)
}

// Revoke implements semaphore.Backend.
func (n *Node) Revoke(key string, g *semaphore.Grant) { n.submit(giveBack(key, g)) }

// submit queues requests of the node's own as one run; nobody waits for its replies.
func (n *Node) submit(requests ...semaphore.Request) {
	r := newRun(requests, n.cfg.Clock.Monotonic())
	r.state.Store(internal)
	n.queued(r)
}

// again makes a run of the request of a wait that is adrift.
func (n *Node) again(w *wait, q fsm.Resume) *run {
	r := newRun([]semaphore.Request{q}, n.cfg.Clock.Monotonic())
	r.again = w
	r.state.Store(internal)
	return r
}

// part asks for this node's waiters to be given up by it, so that their clients can take their places
// at another node, or here after a restart.
func (n *Node) part() {
	if n.proposer.leading() != nil {
		n.guests.retire(n.queue.incarnation)
	}
	n.nudge()
}

// sweep answers callers who have waited long enough for a decision, and looks after what lapses.
func (n *Node) sweep(ctx context.Context) {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			n.queue.expire(n.cfg.Clock.Monotonic(), n.cfg.Hold)
			for _, l := range n.queue.lapses() {
				n.waits.lapse(l)
			}
		}
	}
}

// Ready returns nil when the node can decide requests, else why not.
func (n *Node) Ready() error {
	if n.store != nil {
		if err := n.store.Health(); err != nil {
			return err
		}
	}
	return n.membership.Ready(n.proposer.leading() != nil || n.forward != nil && n.forward.attached.Load())
}

// Close stops the node: what is in flight is given a moment to land, then callers are answered and
// everything is closed. Close returns when the last goroutine has ended.
func (n *Node) Close() error {
	n.patiently(n.queue.drained)
	n.Halt()
	n.membership.Close()
	n.cancel()
	n.wg.Wait()
	n.patiently(n.proposer.answered)
	// Raft's calls to its peers end with the network: one that sends a large snapshot would be waited for.
	stopping := n.raft.Shutdown()
	err := n.disconnect()
	n.store.StopParallelWrites()
	err = errors.Join(err, stopping.Error())
	n.patiently(n.proposer.answered)
	return errors.Join(err, n.store.Close())
}

// Halt answers everybody who waits for a decision as far as it is known, and refuses further requests.
// Close does so, too; Halt is for whoever cannot wait any longer for the engine to decide.
func (n *Node) Halt() {
	n.queue.close()
	n.waits.close()
}

// patiently waits for a condition, but not for ever.
func (n *Node) patiently(done func() bool) {
	for deadline := time.Now().Add(drainTimeout); !done() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}
