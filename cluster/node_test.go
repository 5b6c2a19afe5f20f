package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func testConfig(dir string) Config {
	cfg := DefaultConfig()
	cfg.DataDir = dir
	cfg.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	cfg.Metrics = NewMetrics(prometheus.NewRegistry())
	return cfg
}

// fakePeers replaces membership in simulations.
type fakePeers struct {
	node    *Node
	dial    func(from, to string) (net.Conn, error)
	version *atomic.Int64 // that all members support; nil: the newest
}

func (fakePeers) IsMember(string) bool { return true }

func (p fakePeers) EntryVersion() int {
	if p.version == nil {
		return fsm.NewestVersion
	}
	return int(p.version.Load())
}

func (p fakePeers) Leader() (id, address string) {
	at, leader := p.node.raft.LeaderWithID()
	return string(leader), string(at)
}

func (p fakePeers) DialForward(_ context.Context, id, _ string) (net.Conn, error) {
	return p.dial(p.node.id, id)
}

func (fakePeers) Ready(hasLeader bool) error {
	if !hasLeader {
		return errors.New("no leader")
	}
	return nil
}

// bareNode returns a node without Raft, disk or network.
func bareNode(cfg Config, id string) *Node {
	n := &Node{cfg: cfg.withDefaults(), id: id, store: &storage.Store{}}
	n.buildRequestPath(fakePeers{})
	return n
}

func openNode(t *testing.T, cfg Config) *Node {
	t.Helper()
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func closeNode(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

// do runs one request and returns the value of its reply.
func do(t *testing.T, n *Node, r semaphore.Request) any {
	t.Helper()
	reply := n.Do([]semaphore.Request{r})[0]
	if reply.Err != nil {
		t.Fatalf("%#v: %v", r, reply.Err)
	}
	return reply.Value
}

func acquire(t *testing.T, n *Node, a semaphore.Acquire) *semaphore.Grant {
	t.Helper()
	g, ok := do(t, n, a).(*semaphore.Grant)
	if !ok {
		t.Fatalf("%#v: no grant", a)
	}
	return g
}

func TestLoggerAndMetricsMayBeLeftOut(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.DataDir = t.TempDir()
	n := openNode(t, cfg)
	do(t, n, semaphore.Create{Key: "k", Capacity: 1})
	closeNode(t, n)
}

func TestNodeWithoutPeerPortReportsNoLeaderAddress(t *testing.T) {
	t.Parallel()
	n := openNode(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	do(t, n, semaphore.Create{Key: "k", Capacity: 1}) // waits for the election

	report := n.Report()
	for _, want := range []InfoField{{"raft_leader_id", n.id}, {"raft_leader_address", ""}} {
		if !slices.Contains(report, want) {
			t.Errorf("got %v, want it to contain %v", report, want)
		}
	}
}

func TestClosedNodeAnswers(t *testing.T) {
	t.Parallel()
	n := openNode(t, testConfig(t.TempDir()))
	do(t, n, semaphore.Create{Key: "k", Capacity: 0})
	w := do(t, n, semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Wait: time.Minute}).(*semaphore.Waiting)
	closeNode(t, n)
	if reply := <-semtest.Done(w); !errors.Is(reply.Err, semaphore.Uncertain("a")) {
		t.Errorf("the waiter got %v, want UNCERTAIN", reply)
	}
	if reply := n.Do([]semaphore.Request{semaphore.Inspect{Key: "k"}})[0]; !errors.Is(reply.Err, semaphore.ErrShutdown) {
		t.Errorf("got %v, want SHUTDOWN", reply)
	}
}

// failingStore is a disk that refuses to write while it is broken.
type failingStore struct {
	raft.LogStore
	broken  atomic.Bool
	refused atomic.Int64 // writes
}

func (s *failingStore) StoreLogs(logs []*raft.Log) error {
	if s.broken.Load() {
		s.refused.Add(1)
		return errors.New("no space left on device")
	}
	return s.LogStore.StoreLogs(logs)
}

func nodeOnFailingDisk(t *testing.T, cfg Config) (*Node, *failingStore) {
	t.Helper()
	disk := &failingStore{}
	cfg.wrapLog = func(log raft.LogStore) raft.LogStore { disk.LogStore = log; return disk }
	return openNode(t, cfg), disk
}

// Requests are held while disk writes fail. After the disk recovers, they are applied exactly once.
func TestRequestsSurviveADiskThatFailsForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir())
		n, disk := nodeOnFailingDisk(t, cfg)
		defer closeNode(t, n)
		do(t, n, semaphore.Create{Key: "k", Capacity: 10})
		disk.broken.Store(true)
		reply := make(chan semaphore.Reply, 1)
		go func() {
			reply <- n.Do([]semaphore.Request{semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: time.Hour}})[0]
		}()
		time.Sleep(cfg.Hold / 2)
		wantNoReply(t, reply)
		if disk.refused.Load() < 2 {
			t.Error("the disk was not asked to write the request and, later, the next leadership")
		}
		disk.broken.Store(false)
		if r := <-reply; r.Err != nil {
			t.Fatalf("after the disk recovered: %v", r.Err)
		}
		if got := do(t, n, semaphore.Inspect{Key: "k"}).(*semaphore.Info).InUse; got != 1 {
			t.Errorf("%d permits in use, want 1", got)
		}
	})
}

func TestDiskThatStaysBrokenIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir())
		n, disk := nodeOnFailingDisk(t, cfg)
		defer closeNode(t, n)
		do(t, n, semaphore.Create{Key: "k", Capacity: 10})
		disk.broken.Store(true)
		r := n.Do([]semaphore.Request{semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: time.Hour}})[0]
		if !errors.Is(r.Err, semaphore.ErrDown) && !errors.Is(r.Err, semaphore.Uncertain("a")) {
			t.Fatalf("got %v, want CLUSTERDOWN or UNCERTAIN", r)
		}
		if n.Ready() == nil {
			t.Error("the node says it is ready")
		}
		disk.broken.Store(false)
		time.Sleep(cfg.WaiterGrace + time.Second)
		if got := do(t, n, semaphore.Inspect{Key: "k"}).(*semaphore.Info).InUse; got != 0 {
			t.Errorf("%d permits in use after the grace, want 0", got)
		}
	})
}

// Not parallel, because of its load; see testCluster.
func TestBackendContractOnStandaloneNode(t *testing.T) {
	semtest.Run(t, func(t *testing.T) semaphore.Backend {
		cfg := testConfig(t.TempDir())
		cfg.Limits = semtest.Limits()
		n := openNode(t, cfg)
		t.Cleanup(func() { closeNode(t, n) })
		return n
	})
}
