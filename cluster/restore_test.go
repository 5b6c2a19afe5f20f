package cluster

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/semaphore"
)

// makeBackup returns a backup with one holder, "h", and that holder's token.
func makeBackup(t *testing.T) (path string, token int64) {
	t.Helper()
	n := openNode(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	g := acquire(t, n, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: time.Hour, Create: true, Capacity: 1000})
	from, err := n.SnapshotFile(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, g.Token
}

// wantRestored checks that a node has the state that was saved.
func wantRestored(t *testing.T, cfg Config, token int64) {
	t.Helper()
	n := openNode(t, cfg)
	defer closeNode(t, n)
	if g := acquire(t, n, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1}); g.Token != token {
		t.Errorf("token %d, want %d", g.Token, token)
	}
}

func TestRestoredClusterKeepsTokensAndAcceptsMembers(t *testing.T) {
	t.Parallel()
	path, token := makeBackup(t)
	f := newTestCluster(t, 1, 0)
	f.edit("a", func(c *Config) { c.Restore, c.Join = path, nil })
	f.start("a")
	if got := f.acquire("h"); got != token {
		t.Errorf("token %d, want that of the saved grant, %d", got, token)
	}
	if got := f.acquire("x"); got <= token {
		t.Errorf("a new grant has token %d, want one above %d", got, token)
	}
	f.stop("a")
	f.edit("a", func(c *Config) { c.Restore = "" })
	f.prepare("b", 0)
	f.prepare("c", 0)
	f.start("a", "b", "c")
	f.wantMembers("abc")
	if got := f.acquire("h"); got != token {
		t.Errorf("token %d after others have joined, want %d", got, token)
	}
}

func TestInvalidBackupLeavesDirectoryUntouched(t *testing.T) {
	t.Parallel()
	path, token := makeBackup(t)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t.TempDir())
	for name, bad := range map[string][]byte{
		"empty": {}, "cut": text[:len(text)-1], "flipped": append([]byte{text[0] ^ 1}, text[1:]...),
	} {
		cfg.Restore = filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(cfg.Restore, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		wantRefusal(t, cfg, "restore "+cfg.Restore)
	}
	cfg.Restore = filepath.Join(t.TempDir(), "none")
	wantRefusal(t, cfg, "no such file")
	if files, err := os.ReadDir(cfg.DataDir); len(files) > 0 || err != nil {
		t.Errorf("data directory contains %v (%v), want nothing", files, err)
	}
	cfg.Restore = path
	wantRestored(t, cfg, token)
}

func TestRestoreDoesNotOverwriteState(t *testing.T) {
	t.Parallel()
	path, _ := makeBackup(t)
	cfg := usedDirectory(t)
	cfg.Restore = path
	wantRefusal(t, cfg, "restore needs an empty data directory")
	cfg.Restore = ""
	n := openNode(t, cfg)
	defer closeNode(t, n)
	if g := acquire(t, n, semaphore.Acquire{Key: "k", Holder: "a", Permits: 1}); !g.Replayed {
		t.Error("the existing grant is gone")
	}
}

func TestSnapshotFileOnFollower(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b", "c")
	f.acquire("h")
	name := f.letter(f.other().id)
	f.wantApplied(name)
	path, err := f.nodes[name].SnapshotFile(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	again, err := f.nodes[name].SnapshotFile(t.Context())
	if err != nil {
		t.Errorf("with nothing new to write: %v", err)
	}
	for _, p := range []string{path, again} {
		if _, err := os.Stat(p); err != nil || !filepath.IsAbs(p) {
			t.Errorf("file %q: %v, want an absolute path to a file", p, err)
		}
	}
}

func TestFailedRestoreMustBeRepeated(t *testing.T) {
	t.Parallel()
	path, token := makeBackup(t)
	taken, err := net.Listen("tcp", freeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	cfg := testConfig(t.TempDir())
	cfg.Restore, cfg.PeerListen = path, taken.Addr().String()
	wantRefusal(t, cfg, "listen for peers")
	cfg.Restore, cfg.PeerListen = "", ""
	wantRefusal(t, cfg, "start with --restore again")
	cfg.Restore, cfg.Metrics = path, NewMetrics(prometheus.NewRegistry())
	n := openNode(t, cfg)
	if g := acquire(t, n, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: time.Hour}); g.Token != token {
		t.Errorf("token %d, want %d", g.Token, token)
	}
	closeNode(t, n)
	cfg.Restore, cfg.Metrics = "", NewMetrics(prometheus.NewRegistry())
	closeNode(t, openNode(t, cfg))
}

// recovered stops a cluster of three and restarts node a with RecoverSingle.
func recovered(t *testing.T) (f *testCluster, token int64) {
	t.Helper()
	f = formed(t, "a", "b", "c")
	token = f.acquire("h")
	f.wantApplied("a")
	f.stop("a", "b", "c")
	f.edit("a", func(c *Config) { c.RecoverSingle, c.Join, c.BootstrapExpect = true, nil, 0 })
	f.start("a")
	f.wantMembersOf("a", "a")
	return f, token
}

func TestRecoverSingleKeepsGrants(t *testing.T) {
	t.Parallel()
	f, token := recovered(t)
	if got := f.acquire("h"); got != token {
		t.Errorf("token %d, want that of the old grant, %d", got, token)
	}
	f.wantLogged("a", "recovered as a one-node cluster")
	cluster := f.nodes["a"].store.Identity.Get().Cluster
	f.stop("a")
	f.start("a") // with --recover-single still given
	if got := f.acquire("h"); got != token {
		t.Errorf("token %d, want %d", got, token)
	}
	if got := f.nodes["a"].store.Identity.Get().Cluster; got != cluster {
		t.Errorf("cluster %s after a second recovery, want %s", got, cluster)
	}
}

func TestRecoveredClusterRejectsFormerMembers(t *testing.T) {
	t.Parallel()
	f, _ := recovered(t)
	last := f.acquire("x")
	for _, name := range []string{"b", "c"} {
		f.edit(name, func(c *Config) { c.Join = []string{f.cfg["a"].PeerListen} })
	}
	f.start("b", "c")
	f.wantLogged("b", "a join address belongs to another cluster")
	f.wantLogged("c", "a join address belongs to another cluster")
	f.wantMembersOf("a", "a")
	if got := f.acquire("y"); got <= last {
		t.Errorf("token %d after %d", got, last)
	}
	f.stop("b", "c")
	f.wipe("b")
	f.wipe("c")
	f.start("b", "c")
	f.wantMembers("abc")
}

func TestForgottenRecoverFlagDoesNotSplitTheCluster(t *testing.T) {
	t.Parallel()
	f, _ := recovered(t)
	f.wipe("b")
	f.start("b")
	f.wantMembers("ab")
	f.stop("a", "b")
	wantRefusal(t, f.cfg["a"], "start without --recover-single")
	for _, recoverSingle := range []bool{false, true} {
		f.edit("a", func(c *Config) { c.RecoverSingle = recoverSingle })
		f.start("a")
		f.stop("a")
	}
}

func TestConflictingOptionsAreRejected(t *testing.T) {
	t.Parallel()
	for want, by := range map[string]func(*Config){
		"cannot be combined":        func(c *Config) { c.Restore, c.RecoverSingle = "x", true },
		"omit --join":               func(c *Config) { c.RecoverSingle, c.PeerListen, c.Join = true, "127.0.0.1:0", []string{"a:1"} },
		"starts a one-node cluster": func(c *Config) { c.Restore, c.PeerListen, c.Join = "x", "127.0.0.1:0", []string{"a:1"} },
		"require --peer-listen":     func(c *Config) { c.Join = []string{"a:1"} },
		"must be between 0":         func(c *Config) { c.BootstrapExpect = -1 },
	} {
		cfg := testConfig(filepath.Join(t.TempDir(), "none"))
		by(&cfg)
		wantRefusal(t, cfg, want)
		if _, err := os.Stat(cfg.DataDir); err == nil {
			t.Errorf("%s: the directory was created", want)
		}
	}
}

func TestRecoveryReplaysConfigurationChanges(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b")
	f.acquire("h")
	testutil.Until(t, "grant applied", func() bool { return f.nodes["a"].stateMachine.view.Load().stats.Holders == 1 })
	f.stop("a", "b")
	f.edit("a", func(c *Config) { c.Join, c.BootstrapExpect, c.RecoverSingle = nil, 0, true })
	f.start("a")
	if got := f.nodes["a"].stateMachine.view.Load().nodes.Present; len(got) != 2 {
		t.Errorf("the replayed state has the nodes %v, want both", got)
	}
}

// In any other order, the state would list a current member as removed, and that node could never rejoin.
func TestRecoveryReplaysConfigurationsOldestFirst(t *testing.T) {
	configuration := func(index uint64, id raft.ServerID) *raft.Log {
		data := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: id}}})
		return &raft.Log{Index: index, Type: raft.LogConfiguration, Data: data}
	}
	log := raft.NewInmemStore()
	err := log.StoreLogs([]*raft.Log{
		configuration(1, "applied"),
		{Index: 2, Type: raft.LogCommand},
		configuration(3, "older"),
		{Index: 4, Type: raft.LogNoop},
		configuration(5, "newer"),
	})
	if err != nil {
		t.Fatal(err)
	}

	var got []raft.ServerID
	for _, c := range (recoveryFSM{log: log}).configurationsBefore(6) {
		got = append(got, c.Servers[0].ID)
	}
	if want := []raft.ServerID{"older", "newer"}; !slices.Equal(got, want) {
		t.Errorf("got the configurations %v, want %v", got, want)
	}
}
