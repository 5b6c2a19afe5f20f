package membership

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/cluster/internal/transport"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// sim runs Managers with real Raft on an in-memory network and a fake clock.
type sim struct {
	*testing.T
	net       *simNetwork
	nodes     []*node
	addresses int
}

func simulate(t *testing.T, test func(s *sim)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &sim{T: t, net: &simNetwork{endpoints: map[string]*endpoint{}, silent: map[string]bool{}}}
		defer func() {
			s.stop(s.nodes...)
			time.Sleep(time.Minute) // let Raft's timers expire
			for _, n := range s.nodes {
				if t.Failed() {
					t.Logf("log of %s (%s):\n%s", n.cfg.Label, n.id(), &n.log)
				}
			}
		}()
		test(s)
	})
}

// node is a simulated machine. Changes to cfg, listen and advertise take effect at the next start.
type node struct {
	*Manager          // nil while stopped
	cfg               Config
	listen, advertise string
	store             *memoryStore
	log               testutil.LogBuffer
	endpoint          *endpoint
	raft              *raft.Raft
	leading           *atomic.Bool // the result of Config.IsLeader
	stopped           chan error
}

func (n *node) id() string      { return n.cfg.Identity.Get().ID }
func (n *node) cluster() string { return n.cfg.Identity.Get().Cluster }

// describe returns n's entry for other in Members.
func (n *node) describe(other *node) Member {
	for _, m := range n.Members() {
		if m.ID == other.id() {
			return m
		}
	}
	return Member{}
}

// memoryStore is a node's disk.
type memoryStore struct {
	*raft.InmemStore
	rejects atomic.Bool // it stores no entries; the node still answers heartbeats
}

// StoreLogs implements raft.LogStore.
func (m *memoryStore) StoreLogs(entries []*raft.Log) error {
	if m.rejects.Load() {
		return errors.New("rejected")
	}
	return m.InmemStore.StoreLogs(entries)
}

// configFSM remembers which nodes were removed.
type configFSM struct {
	raft.MockFSM
	removed sync.Map // node ID to bool
	last    raft.Configuration
}

func (f *configFSM) StoreConfiguration(_ uint64, c raft.Configuration) {
	for _, old := range f.last.Servers {
		if !slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == old.ID }) {
			f.removed.Store(string(old.ID), true)
		}
	}
	f.last = c
}

func (s *sim) newAddress() string {
	s.addresses++
	return fmt.Sprintf("10.0.0.%d:7361", s.addresses)
}

func addresses(nodes ...*node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.listen)
	}
	return all
}

// newNode returns a stopped, empty node that joins the given nodes.
func (s *sim) newNode(join ...*node) *node {
	n := &node{listen: s.newAddress()}
	label := fmt.Sprint("node-", len(s.nodes))
	n.cfg = Config{
		Label: label, Versions: VersionRange{1, 1}, Join: addresses(join...),
		ElectionTimeout: 500 * time.Millisecond, Hold: 5 * time.Second, Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Checksum: func() Checksum { return Checksum{} }, Writes: func() WriteStatus { return WriteStatus{} },
	}
	s.wipe(n)
	s.nodes = append(s.nodes, n)
	return n
}

// newNodes returns stopped, empty nodes that join each other, sorted by ID.
func (s *sim) newNodes(count, expect int) (nodes []*node) {
	for range count {
		nodes = append(nodes, s.newNode())
	}
	for _, n := range nodes {
		n.cfg.Join, n.cfg.BootstrapExpect = addresses(nodes...), expect
	}
	slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.id(), b.id()) })
	return nodes
}

// newCluster returns a running cluster with the leader first.
func (s *sim) newCluster(size int, configure ...func(*Config)) []*node {
	s.Helper()
	nodes := s.newNodes(size, size)
	for _, n := range nodes {
		for _, f := range configure {
			f(&n.cfg)
		}
	}
	s.start(nodes...)
	i := slices.Index(nodes, s.waitCluster(nodes...))
	nodes[0], nodes[i] = nodes[i], nodes[0]
	return nodes
}

func uniqueLabels(cfg *Config) { cfg.UniqueLabel = true }

// wipe gives a stopped node an empty disk.
func (s *sim) wipe(n *node) {
	n.cfg.Dir, n.store = s.TempDir(), &memoryStore{InmemStore: raft.NewInmemStore()}
	n.cfg.Identity = storage.NewIdentityStore(n.cfg.Dir, storage.Identity{ID: storage.NewID()})
}

// clone returns a stopped node with a copy of n's disk and another address.
func (s *sim) clone(n *node) *node {
	c := s.newNode()
	c.cfg.Join, c.cfg.StoredServers = n.cfg.Join, n.self.servers()
	c.cfg.Identity = storage.NewIdentityStore(c.cfg.Dir, n.cfg.Identity.Get())
	c.store.SetUint64([]byte("CurrentTerm"), n.raft.CurrentTerm())
	for i := range n.raft.LastIndex() {
		var entry raft.Log
		n.store.GetLog(i+1, &entry)
		c.store.StoreLog(&entry)
	}
	return c
}

// listen takes a node as far as answering probes. The returned function starts Raft.
func (s *sim) listen(n *node) (startRaft func()) {
	fsm, snapshots, stopped := &configFSM{}, raft.NewInmemSnapshotStore(), make(chan error, 1)
	leading := new(atomic.Bool)
	n.leading = leading
	e := &endpoint{net: s.net, listen: n.listen, advertise: cmp.Or(n.advertise, n.listen)}
	cfg := n.cfg
	cfg.Network, cfg.IsLeader = e, leading.Load
	cfg.HasState, _ = raft.HasExistingState(n.store, n.store, snapshots)
	cfg.WasRemoved = func(id string) bool { _, ok := fsm.removed.Load(id); return ok }
	cfg.Stop = func(err error) { stopped <- err }
	m := New(cfg)
	e.manager, e.raft = m, transport.NewRaft(transport.RaftConfig{
		Address: e.advertise, Dial: m.DialRaft, Observe: m.Observe, MayAwaitReturn: m.MayAwaitReturn,
		LimitCommit: func(index uint64) uint64 { return index }, Log: n.store, Logger: hclog.NewNullLogger(),
	})
	n.Manager, n.endpoint, n.stopped = m, e, stopped
	e.open()
	return func() {
		rc := raft.DefaultConfig()
		rc.LocalID, rc.Logger, rc.ShutdownOnRemove = raft.ServerID(n.id()), hclog.NewNullLogger(), false
		rc.HeartbeatTimeout, rc.ElectionTimeout, rc.LeaderLeaseTimeout = cfg.ElectionTimeout, cfg.ElectionTimeout, cfg.ElectionTimeout
		r, err := raft.NewRaft(rc, fsm, n.store, n.store, snapshots, e.raft)
		s.must(err)
		go func() {
			for {
				select {
				case leader := <-r.LeaderCh():
					leading.Store(leader && r.Barrier(0).Error() == nil)
				case <-m.ctx.Done():
					return
				}
			}
		}()
		n.raft = r
		m.Start(r)
	}
}

func (s *sim) start(nodes ...*node) {
	s.Helper()
	for _, n := range nodes {
		startRaft := s.listen(n)
		s.must(n.Preflight())
		startRaft()
	}
}

// stop crashes the nodes that are running.
func (s *sim) stop(nodes ...*node) {
	for _, n := range nodes {
		if n.Manager == nil {
			continue
		}
		synctest.Wait()
		n.endpoint.close()
		n.Close()
		n.cfg.StoredServers = n.self.servers()
		synctest.Wait()
		if n.raft != nil {
			n.raft.Shutdown().Error()
		}
		n.endpoint.raft.Close()
		n.Manager, n.raft = nil, nil
	}
}

func (s *sim) restart(nodes ...*node) {
	s.Helper()
	s.stop(nodes...)
	s.start(nodes...)
}

// commit adds an entry to the log.
func (s *sim) commit(leader *node) {
	s.Helper()
	s.must(leader.raft.Apply(nil, 0).Error())
}

// settle lets several rounds of background work pass, enough for a dead member to become unreachable.
func settle() { time.Sleep(5 * time.Second) }

func (s *sim) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *sim) waitFor(what string, condition func() bool) {
	s.Helper()
	for start := time.Now(); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			s.Fatalf("timed out waiting for %s", what)
		}
	}
}

// waitCluster waits until exactly the given nodes are the voters of one cluster, at their current
// addresses, and those that run are ready. It returns the leader.
func (s *sim) waitCluster(nodes ...*node) (leader *node) {
	s.Helper()
	s.waitFor(fmt.Sprint("a cluster of ", addresses(nodes...)), func() bool {
		leader = nil
		for _, n := range nodes {
			if n.Manager == nil {
				continue
			}
			id, _ := n.Leader()
			missing := func(other *node) bool { m := n.describe(other); return !m.Voter || m.Address != other.listen }
			if n.Ready(id != "") != nil || n.cluster() != nodes[0].cluster() || len(n.Members()) != len(nodes) || slices.ContainsFunc(nodes, missing) {
				return false
			}
			if n.self.leading() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

func (s *sim) waitLog(n *node, text string) {
	s.Helper()
	s.waitFor(fmt.Sprintf("%s to log %q", n.cfg.Label, text), func() bool { return n.log.Count(text) > 0 })
}

// waitStop waits for the node to call Config.Stop and returns the reason.
func (s *sim) waitStop(n *node) error {
	s.Helper()
	s.waitFor(n.cfg.Label+" to stop", func() bool { return len(n.stopped) > 0 })
	return <-n.stopped
}

func (s *sim) wantError(err error, text string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		s.Errorf("got error %v, want %q", err, text)
	}
}

func (s *sim) wantCode(err error, want semaphore.Code) {
	s.Helper()
	if e, ok := errors.AsType[*semaphore.Error](err); !ok || e.Code != want {
		s.Errorf("got error %v, want code %s", err, want)
	}
}

func equal[T comparable](s *sim, what string, got, want T) {
	s.Helper()
	if got != want {
		s.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// errOf drops the first of two results.
func errOf[T any](_ T, err error) error { return err }
