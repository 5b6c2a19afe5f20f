package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/storage"
)

// bubble is a cluster in a synctest bubble, where time passes only while nothing happens: minutes of
// faults take seconds. Raft and all of a node's parts are the real ones; disks and the network are in
// memory. A node can be killed and started again on its disk, and each link can be cut.
type bubble struct {
	t     *testing.T
	seed  uint64
	nodes []*bubbleNode
	began time.Time

	mu    sync.Mutex
	pipes map[*bubblePipe]struct{}
}

type bubbleNode struct {
	name      string
	rate      float64       // of its monotonic clock
	wall      time.Duration // how wrong its wall clock is
	store     *raft.InmemStore
	snapshots *raft.InmemSnapshotStore

	mu      sync.Mutex
	node    *Node // nil while it is down
	trans   *raft.InmemTransport
	power   power
	storage *storage.Store
	cancel  context.CancelFunc
	cut     map[string]bool // names of the nodes that it does not reach
}

type bubblePipe struct {
	from, to string
	ends     [2]net.Conn
}

func (b *bubble) name(i int) string { return fmt.Sprintf("n%d", i) }

func newBubble(t *testing.T, seed uint64, count int) *bubble {
	b := &bubble{t: t, seed: seed, began: time.Now(), pipes: make(map[*bubblePipe]struct{})}
	r := rand.New(rand.NewPCG(seed, 1))
	for i := range count {
		b.nodes = append(b.nodes, &bubbleNode{
			name: b.name(i), rate: 1 + (r.Float64()-0.5)/100, wall: time.Duration(r.Int64N(int64(time.Hour))),
			store: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore(), cut: make(map[string]bool),
		})
	}
	for _, n := range b.nodes {
		b.start(n)
	}
	var members raft.Configuration
	for _, n := range b.nodes {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(n.name), Address: raft.ServerAddress(n.name)})
	}
	if err := b.nodes[0].node.raft.BootstrapCluster(members).Error(); err != nil {
		t.Fatal(err)
	}
	return b
}

// start begins a life of a node.
func (b *bubble) start(bn *bubbleNode) {
	cfg := testConfig("")
	cfg.PeerListen = "in memory"
	cfg.ElectionTimeout = 300 * time.Millisecond
	cfg.WaiterGrace = longestFault + 5*time.Second // so that no place is lost to a fault
	cfg.Clock = Clock{
		Monotonic: func() time.Duration { return time.Duration(float64(time.Since(b.began)) * bn.rate) },
		Wall:      func() time.Time { return time.Now().Add(bn.wall) },
	}
	_, trans := raft.NewInmemTransportWithTimeout(raft.ServerAddress(bn.name), time.Second)
	power := make(power)
	r := rand.New(rand.NewPCG(b.seed, uint64(time.Since(b.began))+uint64(bn.name[1])))
	store := storage.New(lateDisk{bn.store, power, r}, bn.store, bn.snapshots, storage.Options{})
	n := &Node{cfg: cfg, id: bn.name, store: store}
	n.assemble(fakePeers{n, b.dial})
	var err error
	n.raft, err = raft.NewRaft(cfg.raftConfig(n.id), n.stateMachine, store.Log, store.Stable, store.Snapshots,
		newMortalTransport(trans, power, store.LimitCommit))
	if err != nil {
		b.t.Fatal(err)
	}
	store.StartParallelWrites(n.raft)
	n.proposer.raft = n.raft
	ctx, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.enforceDeadlines(ctx) })
	n.wg.Go(func() { n.forwarder.Run(ctx) })
	n.wg.Go(func() { n.followers.Run(ctx) })
	bn.mu.Lock()
	bn.node, bn.trans, bn.power, bn.storage, bn.cancel = n, trans, power, store, cancel
	bn.mu.Unlock()
	b.wire()
}

// kill ends a node's process without a word. What it was asked is never answered.
func (b *bubble) kill(bn *bubbleNode) {
	bn.mu.Lock()
	n, cancel := bn.node, bn.cancel
	bn.node = nil
	bn.mu.Unlock()
	if n == nil {
		return
	}
	close(bn.power)
	bn.trans.DisconnectAll()
	cancel()
	b.breakPipes(func(p *bubblePipe) bool { return p.from == bn.name || p.to == bn.name })
	n.Halt()
	stopping := n.raft.Shutdown() // which waits for calls to peers
	bn.storage.StopParallelWrites()
	if err := errors.Join(stopping.Error(), bn.storage.Close()); err != nil {
		b.t.Error(err)
	}
	n.wg.Wait()
}

// live returns the node's present life, or nil.
func (bn *bubbleNode) live() *Node {
	bn.mu.Lock()
	defer bn.mu.Unlock()
	return bn.node
}

// reaches reports whether a link is whole.
func (b *bubble) reaches(from, to string) bool {
	for _, bn := range b.nodes {
		if bn.name == from {
			bn.mu.Lock()
			defer bn.mu.Unlock()
			return !bn.cut[to]
		}
	}
	return false
}

// wire connects the transports of nodes that reach each other, and those only.
func (b *bubble) wire() {
	for _, from := range b.nodes {
		for _, to := range b.nodes {
			if from == to || from.live() == nil || to.live() == nil {
				continue
			}
			if b.reaches(from.name, to.name) {
				from.trans.Connect(raft.ServerAddress(to.name), to.trans)
			} else {
				from.trans.Disconnect(raft.ServerAddress(to.name))
			}
		}
	}
}

// separate cuts the links between nodes that are in different groups; each node is in the group that
// the function says. One way: only from lower groups to higher ones.
func (b *bubble) separate(group func(i int) int, oneWay bool) {
	for i, from := range b.nodes {
		for j, to := range b.nodes {
			from.mu.Lock()
			from.cut[to.name] = group(i) != group(j) && (!oneWay || group(i) < group(j))
			from.mu.Unlock()
		}
	}
	b.wire()
	b.breakPipes(func(p *bubblePipe) bool { return !b.reaches(p.from, p.to) || !b.reaches(p.to, p.from) })
}

// dial opens a stream to the node of that name.
func (b *bubble) dial(from, to string) (net.Conn, error) {
	if !b.reaches(from, to) || !b.reaches(to, from) {
		return nil, net.ErrClosed
	}
	for _, bn := range b.nodes {
		n := bn.live()
		if bn.name != to || n == nil {
			continue
		}
		mine, its := net.Pipe()
		p := &bubblePipe{from: from, to: to, ends: [2]net.Conn{mine, its}}
		b.mu.Lock()
		b.pipes[p] = struct{}{}
		b.mu.Unlock()
		n.wg.Go(func() { n.followers.Serve(its, from) })
		return mine, nil
	}
	return nil, net.ErrClosed
}

func (b *bubble) breakPipes(broken func(*bubblePipe) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for p := range b.pipes {
		if broken(p) {
			p.ends[0].Close()
			p.ends[1].Close()
			delete(b.pipes, p)
		}
	}
}

// leader returns the node that leads, or nil.
func (b *bubble) leader() *bubbleNode {
	for _, bn := range b.nodes {
		if n := bn.live(); n != nil && n.proposer.isLeader() {
			return bn
		}
	}
	return nil
}

func (b *bubble) stop() {
	for _, bn := range b.nodes {
		b.kill(bn)
	}
}
