package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// These tests cover membership together with storage and the state machine. Package membership tests the rest.

func standalone(c *Config) { c.PeerListen, c.Join, c.BootstrapExpect = "", nil, 0 }

func TestStandaloneNodeHasNoPeers(t *testing.T) {
	t.Parallel()
	n := openNode(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	n.HandOver()
	if _, err := n.Add(t.Context(), "127.0.0.1:1"); err == nil || !strings.Contains(err.Error(), "--peer-listen") {
		t.Errorf("Add = %v, want an error that names --peer-listen", err)
	}
	if got := n.Members(); len(got) != 1 || !got[0].Self || got[0].Address != "" {
		t.Errorf("Members = %+v, want only this node, without an address", got)
	}
}

func TestStandaloneNodeGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t, 2, 0)
	withPeers := f.cfg["a"]
	f.edit("a", standalone)
	f.start("a")
	token := f.acquire("h")
	f.stop("a")

	f.cfg["a"] = withPeers
	f.start("a", "b")
	f.wantMembers("ab")
	testutil.Await(t, func() error { _, err := f.nodes["b"].Remove(t.Context(), f.nodes["a"].id); return err })
	f.wantFatal("a", "removed from the cluster")
	f.stop("a", "b")

	f.edit("b", standalone)
	f.start("b")
	if got := f.acquire("h"); got != token {
		t.Errorf("token = %d, want %d", got, token)
	}
}

func TestStandaloneNodeCannotJoinAnotherCluster(t *testing.T) {
	t.Parallel()
	f, other := newTestCluster(t, 1, 0), formed(t, "a", "b")
	f.edit("a", standalone)
	f.start("a")
	f.stop("a")
	f.edit("a", func(c *Config) { c.PeerListen, c.Join = freeAddress(t), other.cfg["a"].Join })
	if err := f.open("a"); err == nil || !strings.Contains(err.Error(), "--join leads to cluster "+other.clusters()[0]) {
		t.Errorf("Open = %v, want an error that names the other cluster", err)
	}
	if id, err := storage.ReadIdentity(f.cfg["a"].DataDir); err != nil || id.Cluster != "" {
		t.Errorf("identity = %+v, %v; want no cluster ID", id, err)
	}
}

func TestRemovalSurvivesSnapshot(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b", "c")
	id := f.nodes["c"].id
	f.stop("c")
	testutil.Await(t, func() error { _, err := f.nodes["a"].Remove(t.Context(), id); return err })
	f.acquire("h")
	for _, n := range f.nodes {
		testutil.Until(t, "removal applied", func() bool { return n.membershipConfig().WasRemoved(id) })
		testutil.Await(t, func() error { return n.Snapshot(t.Context()) })
	}
	f.stop("a", "b")
	f.start("a", "b", "c")
	f.wantFatal("c", "removed from the cluster")
	f.stop("c")
	if err := f.open("c"); !errors.Is(err, storage.ErrRemoved) {
		t.Errorf("Open = %v, want %v", err, storage.ErrRemoved)
	}
}

func TestClusterDownIncludesReason(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t, 3, 3)
	f.edit("a", func(c *Config) { c.Hold = c.ElectionTimeout })
	f.start("a")
	const reason = "this node has not joined a cluster yet: found 1 of 3 expected nodes"
	f.wantUnready("a", reason)
	err := f.nodes["a"].Do([]semaphore.Request{semaphore.Inspect{Key: "k"}})[0].Err
	if !errors.Is(err, semaphore.ErrDown) || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want CLUSTERDOWN with %q", err, reason)
	}
}

func TestWaitingNodeSaysThatItsNameResolvesToLoopback(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t, 3, 3)
	f.edit("a", func(c *Config) { c.PeerListen = "localhost:0" })
	f.start("a")
	const hint = "this node listens on the loopback address 127.0.0.1"
	f.wantUnready("a", "found 1 of 3 expected nodes; "+hint)
	f.wantLogged("a", hint)
}
