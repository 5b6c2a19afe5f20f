package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/semaphore"
)

// usedDirectory returns the configuration of a stopped node that has a grant in its log.
func usedDirectory(t *testing.T) Config {
	t.Helper()
	cfg := testConfig(t.TempDir())
	n := openNode(t, cfg)
	acquire(t, n, semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Lease: time.Hour, Create: true, Capacity: 1})
	closeNode(t, n)
	cfg.Metrics = NewMetrics(prometheus.NewRegistry())
	return cfg
}

func wantRefusal(t *testing.T, cfg Config, want string) {
	t.Helper()
	n, err := Open(cfg)
	if err == nil {
		closeNode(t, n)
		t.Fatalf("opened, want an error that says %q", want)
	}
	if !strings.Contains(err.Error(), want) {
		t.Errorf("error %q, want one that says %q", err, want)
	}
}

// wantApplied waits until a node has applied what the leader has.
func (f *testCluster) wantApplied(name string) {
	f.t.Helper()
	f.eventually(func() string {
		if f.nodes[name].raft.AppliedIndex() < f.leading().raft.CommitIndex() {
			return name + " is behind"
		}
		return ""
	})
}

func TestOpenRefusesLogOfAnotherNode(t *testing.T) {
	t.Parallel()
	cfg := usedDirectory(t)
	if err := storage.WriteIdentity(cfg.DataDir, storage.Identity{ID: "other"}); err != nil {
		t.Fatal(err)
	}
	wantRefusal(t, cfg, "a cluster without this node")
}

func TestMemberRefusesToStartWithoutPeers(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b")
	f.stop("a", "b")
	cfg := f.cfg["a"]
	cfg.PeerListen, cfg.Join, cfg.BootstrapExpect = "", nil, 0
	wantRefusal(t, cfg, "start it with --peer-listen")
	f.start("a", "b")
	f.wantMembers("ab")
}

// The request was certainly not applied, so the answer must not be UNCERTAIN.
func TestFullDiskAnswersClusterDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir())
		store, err := openStorage(cfg)
		if err != nil {
			t.Fatal(err)
		}
		disk := &faultyDisk{LogStore: store.Log}
		store.Log = disk
		n, err := start(cfg, store)
		if err != nil {
			t.Fatal(err)
		}
		defer closeNode(t, n)
		do(t, n, semaphore.Create{Key: "k", Capacity: 1})
		disk.setFull(true)
		if r := <-doAsync(n, semaphore.Delete{Key: "k"}); !errors.Is(r.Err, semaphore.ErrDown) {
			t.Errorf("got %v, want CLUSTERDOWN", r)
		}
		disk.setFull(false)
		do(t, n, semaphore.Inspect{Key: "k"})
	})
}

func TestDeletedSnapshotIsWrittenAgain(t *testing.T) {
	withFakeTime(t, 1<<30, func(t *testing.T, n *Node) {
		if err := n.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(n.cfg.DataDir, "snapshots")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)

		if got := snapshotsOf(t, n); len(got) != 1 {
			t.Errorf("got the snapshots %v, want one", got)
		}
		do(t, n, semaphore.Inspect{Key: "k"})
	})
}
