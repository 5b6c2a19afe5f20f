package membership

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Manager manages the cluster membership of one node. It is safe for concurrent use.
//
// Call [New], serve the network, call [Manager.Preflight], start Raft, and call [Manager.Start]. Before
// Start, the methods that involve the leader must not be called: Leader, Members, Add, Remove, Transfer
// and HandOver.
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
	client := client{self}
	list := &memberList{self: self, client: client, records: make(map[string]record)}
	list.synced.Store(cfg.Network == nil)
	m := &Manager{
		self: self, client: client, list: list,
		health:       &peerHealth{self: self, list: list, outages: make(map[string]outage)},
		changer:      &changer{self: self, client: client, list: list, lock: make(chan struct{}, 1)},
		bootstrapper: &bootstrapper{self: self, client: client, list: list, seen: make(map[string]time.Time)},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Preflight returns an error if this node is the only voter and its join addresses lead to another
// cluster or to a copy of itself. Such a node would elect itself and grant permits at once. Any other
// member needs votes first, so its checks can run in the background. Preflight writes nothing,
// ignores addresses that do not answer, and takes at most a second.
func (m *Manager) Preflight() error {
	if !m.self.HasState || !slices.Equal(m.self.voters(), []string{m.self.id}) {
		return nil
	}
	for _, node := range m.client.probeAll(m.ctx, m.self.Join) {
		if err := checkClusterID(m.self, node); err != nil {
			return err
		}
	}
	return m.self.stopped()
}

// Start starts the background work. It must be called at most once.
func (m *Manager) Start(r *raft.Raft) {
	m.self.raft = r
	m.self.started.Store(true)
	if m.self.Network == nil {
		return
	}
	file := &memberFile{path: filepath.Join(m.self.Dir, memberFileName)}
	m.self.logIfError(slog.LevelWarn, "cannot read the cached member list", file.load(m.list))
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

func (m *Manager) reconcileLoop() {
	r := &reconciler{self: m.self, client: m.client, list: m.list, changer: m.changer, started: time.Now()}
	// Only a node that is not at its configured address can be a copy; see duplicateFound.
	if m.self.hasState() && !m.self.listedAt(m.self.id, m.self.address) {
		m.client.discover(m.ctx)
	}
	m.duplicateCheckPassed.Store(m.self.stopped() == nil && m.ctx.Err() == nil)
	for m.self.stopped() == nil {
		step := m.bootstrapper.step
		if m.self.hasState() {
			step = r.step
		}
		if !sleepJittered(m.ctx, step(m.ctx)) {
			return
		}
	}
}

func (m *Manager) refreshLoop(file *memberFile) {
	for m.self.stopped() == nil {
		m.list.refresh(m.ctx)
		m.health.sweep()
		m.self.logIfError(slog.LevelWarn, "cannot write the cached member list", file.save(m.list))
		pause := m.self.interval()
		if !m.list.synced.Load() {
			pause = m.self.retryInterval() // readiness is waiting for the list
		}
		if !sleepJittered(m.ctx, pause) {
			return
		}
	}
}
