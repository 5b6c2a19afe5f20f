package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
	"github.com/semserver/semserver/internal/wakeup"
)

// simCluster is a cluster in a synctest bubble, where time passes only while nothing happens: minutes of
// faults take seconds. Raft and all of a node's parts are the real ones; disks and the network are in
// memory. A node can be killed and started again on its disk, and each link can be cut.
type simCluster struct {
	t          *testing.T
	seed       uint64
	diskStalls bool // some fsyncs take long enough to cause an election
	nodes      []*simNode
	began      time.Time

	mu        sync.Mutex
	checksums map[uint64]uint64 // by log index
	pipes     map[*simPipe]struct{}
}

type simNode struct {
	name      string
	rate      float64       // of its monotonic clock
	wall      time.Duration // offset of its wall clock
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

type simPipe struct {
	from, to string
	ends     [2]net.Conn
}

func (b *simCluster) name(i int) string { return fmt.Sprintf("n%d", i) }

func newSimCluster(t *testing.T, seed uint64, count int, diskStalls bool) *simCluster {
	b := &simCluster{
		t: t, seed: seed, diskStalls: diskStalls, began: time.Now(),
		checksums: make(map[uint64]uint64), pipes: make(map[*simPipe]struct{}),
	}
	r := rand.New(rand.NewPCG(seed, 1))
	for i := range count {
		b.nodes = append(b.nodes, &simNode{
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

// start starts a new process on the node's disk.
func (b *simCluster) start(bn *simNode) {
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
	store := storage.New(slowDisk{bn.store, power, r, b.diskStalls}, bn.store, bn.snapshots, storage.Options{})
	n := &Node{cfg: cfg, id: bn.name, store: store}
	n.buildRequestPath(fakePeers{node: n, dial: b.dial})
	var err error
	n.raft, err = raft.NewRaft(cfg.raftConfig(n.id), n.stateMachine, store.Log, store.Stable, store.Snapshots,
		newPoweredTransport(trans, power, store.LimitCommit, store.Log))
	if err != nil {
		b.t.Fatal(err)
	}
	store.LimitApplyQueue(n.raft)
	store.StartParallelWrites(n.raft)
	n.proposer.raft = n.raft
	ctx, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.watchRaft(ctx) })
	n.wg.Go(func() { n.proposer.run(ctx) })
	n.wg.Go(func() { n.enforceDeadlines(ctx) })
	n.wg.Go(func() { n.forwarder.Run(ctx) })
	n.wg.Go(func() { n.followers.Run(ctx) })
	n.wg.Go(func() { n.checksummer.run(ctx) })
	n.wg.Go(func() {
		for wakeup.Sleep(ctx, time.Second, nil) {
			b.compareChecksum(n)
		}
	})
	bn.mu.Lock()
	bn.node, bn.trans, bn.power, bn.storage, bn.cancel = n, trans, power, store, cancel
	bn.mu.Unlock()
	b.wire()
}

// compareChecksum fails the test if two nodes have different states at one index.
func (b *simCluster) compareChecksum(n *Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := n.checksummer.latest()
	if other, ok := b.checksums[c.Index]; ok && other != c.Sum {
		b.t.Errorf("%s has diverged at index %d", n.id, c.Index)
	}
	b.checksums[c.Index] = c.Sum
}

// kill cuts the node's power.
func (b *simCluster) kill(bn *simNode) {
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
	b.breakPipes(func(p *simPipe) bool { return p.from == bn.name || p.to == bn.name })
	n.Halt()
	stopping := n.raft.Shutdown() // which waits for calls to peers
	bn.storage.StopParallelWrites()
	if err := errors.Join(stopping.Error(), bn.storage.Close()); err != nil {
		b.t.Error(err)
	}
	n.wg.Wait()
}

// live returns the running node, or nil.
func (bn *simNode) live() *Node {
	bn.mu.Lock()
	defer bn.mu.Unlock()
	return bn.node
}

// reaches reports whether a link is up.
func (b *simCluster) reaches(from, to string) bool {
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
func (b *simCluster) wire() {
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

// partition cuts the links between nodes that are in different groups; each node is in the group that
// the function says. One way: only from lower groups to higher ones.
func (b *simCluster) partition(group func(i int) int, oneWay bool) {
	for i, from := range b.nodes {
		for j, to := range b.nodes {
			from.mu.Lock()
			from.cut[to.name] = group(i) != group(j) && (!oneWay || group(i) < group(j))
			from.mu.Unlock()
		}
	}
	b.wire()
	b.breakPipes(func(p *simPipe) bool { return !b.reaches(p.from, p.to) || !b.reaches(p.to, p.from) })
}

// dial opens a stream to the node of that name.
func (b *simCluster) dial(from, to string) (net.Conn, error) {
	if !b.reaches(from, to) || !b.reaches(to, from) {
		return nil, net.ErrClosed
	}
	for _, bn := range b.nodes {
		n := bn.live()
		if bn.name != to || n == nil {
			continue
		}
		mine, its := net.Pipe()
		p := &simPipe{from: from, to: to, ends: [2]net.Conn{mine, its}}
		b.mu.Lock()
		b.pipes[p] = struct{}{}
		b.mu.Unlock()
		n.wg.Go(func() { n.followers.Serve(its, from) })
		return mine, nil
	}
	return nil, net.ErrClosed
}

func (b *simCluster) breakPipes(broken func(*simPipe) bool) {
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

// cutStream ends a follower's stream to the leader, and refuses new ones until restore is called. Raft is not affected.
func (b *simCluster) cutStream(follower, leader *simNode) (restore func()) {
	setCut := func(cut bool) {
		follower.mu.Lock()
		defer follower.mu.Unlock()
		follower.cut[leader.name] = cut
	}
	setCut(true)
	b.breakPipes(func(p *simPipe) bool { return p.from == follower.name })
	return func() { setCut(false) }
}

// leader returns the node that leads, or nil.
func (b *simCluster) leader() *simNode {
	for _, bn := range b.nodes {
		if n := bn.live(); n != nil && n.proposer.isLeader() {
			return bn
		}
	}
	return nil
}

func (b *simCluster) stop() {
	for _, bn := range b.nodes {
		b.kill(bn)
	}
}

// power is closed at a power cut. The disk then loses unsynced writes, and the node sends nothing more.
type power chan struct{}

func (p power) failed() bool {
	select {
	case <-p:
		return true
	default:
		return false
	}
}

// slowDisk fsyncs after a random delay. It is not safe for concurrent writes.
type slowDisk struct {
	*raft.InmemStore
	power  power
	r      *rand.Rand
	stalls bool
}

// StoreLogs implements raft.LogStore.
func (d slowDisk) StoreLogs(entries []*raft.Log) error {
	fsync := time.Duration(d.r.Int64N(int64(10 * time.Millisecond)))
	if d.stalls && d.r.IntN(10) == 0 {
		fsync *= 50
	}
	select {
	case <-d.power:
		return errors.New("no power")
	case <-time.After(fsync):
		return d.InmemStore.StoreLogs(entries)
	}
}

// poweredTransport passes on what a node answers while it has power.
type poweredTransport struct {
	*raft.InmemTransport
	power       power
	limitCommit func(committed uint64) uint64
	log         raft.LogStore
	calls       chan raft.RPC
}

func newPoweredTransport(inner *raft.InmemTransport, p power, limitCommit func(uint64) uint64, log raft.LogStore) *poweredTransport {
	t := &poweredTransport{inner, p, limitCommit, log, make(chan raft.RPC)}
	go t.run()
	return t
}

func (t *poweredTransport) run() {
	for {
		select {
		case <-t.power:
			return
		case call := <-t.InmemTransport.Consumer():
			answer, caller := make(chan raft.RPCResponse, 1), call.RespChan
			call.RespChan = answer
			select {
			case <-t.power:
				return
			case t.calls <- call:
			}
			go func() {
				select {
				case <-t.power:
				case a := <-answer:
					if !t.power.failed() {
						caller <- a
					}
				}
			}()
		}
	}
}

// Consumer implements raft.Transport.
func (t *poweredTransport) Consumer() <-chan raft.RPC { return t.calls }

// AppendEntries implements raft.Transport.
func (t *poweredTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	transport.AddCommitted(args, resp, t.limitCommit, t.log)
	return t.InmemTransport.AppendEntries(id, at, transport.WithSafeCommit(args, t.limitCommit), resp)
}

// InstallSnapshot implements raft.Transport.
func (t *poweredTransport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if has, _, err := transport.HasSnapshotEntry(t, id, at, args); has || err != nil {
		resp.Term, resp.Success = args.Term, has
		return err
	}
	return t.InmemTransport.InstallSnapshot(id, at, args, resp, data)
}

// AppendEntriesPipeline implements raft.Transport.
func (t *poweredTransport) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.InmemTransport.AppendEntriesPipeline(id, at)
	if err != nil {
		return nil, err
	}
	return transport.WrapPipeline(p, t.limitCommit), nil
}
