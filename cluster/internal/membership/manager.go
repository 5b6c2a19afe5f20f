package membership

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/wakeup"
)

// Manager manages the cluster membership of one node. It is safe for concurrent use.
//
// Call [New], serve the network, call [Manager.Preflight], start Raft, and call [Manager.Start]. Before
// Start, the methods that involve the leader must not be called: Leader, Members, Ready, InSync, Add, Remove,
// Transfer, HandOver, Successor and Replaced.
type Manager struct {
	self         *localNode
	client       client
	list         *memberList
	health       *peerHealth
	changer      *changer
	bootstrapper *bootstrapper

	duplicateCheckPassed atomic.Bool // Raft and forwarding connections fail until it is set

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a Manager that answers probes but does no work until Start. The caller must call Close.
func New(cfg Config) *Manager {
	self := newLocalNode(cfg)
	client := client{self: self}
	list := &memberList{self: self, client: client, records: make(map[string]record), polled: time.Now()}
	list.synced.Store(self.standalone()) // a standalone node has no member list to fetch
	m := &Manager{
		self:         self,
		client:       client,
		list:         list,
		health:       &peerHealth{self: self, list: list, outages: make(map[string]outage)},
		changer:      &changer{self: self, client: client, list: list, lock: make(chan struct{}, 1)},
		bootstrapper: &bootstrapper{self: self, client: client, list: list, seen: make(map[string]time.Time)},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Preflight returns an error if this node is the only voter, and its join addresses lead to another cluster or to a
// process with this node's ID. The check must precede the start of Raft, because an only voter elects itself and
// grants permits at once. Any other member needs votes first, so it can run the same checks in the background.
//
// Preflight writes nothing, ignores addresses that do not answer, and takes at most a second.
func (m *Manager) Preflight() error {
	if !m.self.HasState || !m.self.onlyVoter() {
		return nil
	}

	for _, node := range m.client.probeAll(m.ctx, m.self.Join) {
		if err := checkClusterID(m.self, node); err != nil {
			return err
		}
	}
	return m.self.stopError() // set if probeAll has found a copy
}

// FindOtherMember returns the address of another running member of this node's cluster, if one answers within a
// second. It can be called before Start.
func (m *Manager) FindOtherMember() (address string, found bool) {
	if m.self.standalone() {
		return "", false
	}
	for _, node := range m.client.discover(m.ctx) {
		if node.HasState && node.Cluster == m.self.cluster() {
			return node.Address, true
		}
	}
	return "", false
}

// Start starts the background work. It must be called at most once.
func (m *Manager) Start(r *raft.Raft) {
	m.self.raft = r
	m.self.started.Store(true)
	if m.self.standalone() {
		return
	}

	file := &memberFile{path: filepath.Join(m.self.Dir, memberFileName)}
	err := file.load(m.list)
	m.self.logIfError(slog.LevelWarn, "cannot read the cached member list", err)

	// Two goroutines, so that the member list stays current during a slow change.
	m.wg.Go(m.reconcileLoop)
	m.wg.Go(func() { m.refreshLoop(file) })
}

// Close stops the background work and waits for it. It cancels Add, Remove and Transfer, but not
// HandOver. A change already submitted to Raft may still commit. Call Close before shutting Raft down.
// It may be called more than once.
func (m *Manager) Close() {
	m.cancel()
	m.wg.Wait()
}

// reconcileLoop runs the bootstrapper while the node is empty, and the reconciler afterwards.
func (m *Manager) reconcileLoop() {
	r := &reconciler{self: m.self, client: m.client, list: m.list, changer: m.changer}

	// A member that is not at its configured address has either moved, or runs on a copy of another node's data directory.
	// Look for the original before allowing Raft connections. If the original answers, discover stops this node.
	if m.self.hasState() && !m.self.listedAtOwnAddress() {
		m.client.discover(m.ctx)
	}
	if !m.running() {
		return
	}
	m.duplicateCheckPassed.Store(true)

	for m.running() {
		var pause time.Duration
		if m.self.hasState() {
			pause = r.step(m.ctx)
		} else {
			pause = m.bootstrapper.step(m.ctx)
		}
		sleepJittered(m.ctx, pause)
	}
}

// refreshLoop keeps the member list and its file up to date.
func (m *Manager) refreshLoop(file *memberFile) {
	absent := absences{}
	for m.running() {
		m.list.refresh(m.ctx)
		m.health.sweep()
		absent.check(m.health)
		err := file.save(m.list)
		m.self.logIfError(slog.LevelWarn, "cannot write the cached member list", err)

		pause := m.self.interval()
		if !m.list.synced.Load() {
			pause = m.self.retryInterval() // the node is not ready until it has the list
		}
		sleepJittered(m.ctx, pause)
	}
}

// running reports whether the background work should go on.
func (m *Manager) running() bool { return m.ctx.Err() == nil && m.self.stopError() == nil }

// sleepJittered waits for d ± 50%, so that nodes do not act in lockstep. It returns early if ctx ends.
func sleepJittered(ctx context.Context, d time.Duration) {
	wakeup.Sleep(ctx, d/2+rand.N(d), nil)
}
