package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// loseQuorum stops a cluster of three, and gives all nodes the RecoverSingle that node a has logged.
func loseQuorum(t *testing.T) (f *testCluster, token int64) {
	t.Helper()
	f = formed(t, "a", "b", "c")
	token = f.acquire("h")
	f.wantApplied("a")
	f.stop("b", "c")
	f.prepareRecovery()
	return f, token
}

// prepareRecovery stops node a once it has logged a RecoverSingle, and gives that to all nodes.
func (f *testCluster) prepareRecovery() {
	f.t.Helper()
	f.wantLogged("a", "no quorum")
	f.stop("a")

	points := regexp.MustCompile(`recover_single=(\S+)`).FindAllStringSubmatch(f.logs["a"].String(), -1)
	for name := range f.cfg {
		f.edit(name, func(c *Config) { c.RecoverSingle = points[len(points)-1][1] })
	}
}

// recovered is like loseQuorum, but also starts node a.
func recovered(t *testing.T) *testCluster {
	t.Helper()
	f, _ := loseQuorum(t)
	f.start("a")
	f.wantMembersOf("a", "a")
	return f
}

func TestTokensAheadOfTheClockRiseThroughARecovery(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b", "c")
	raise := semaphore.Create{Key: "raised", Capacity: 1, MinToken: time.Now().Add(24 * time.Hour).UnixMicro()}
	testutil.Await(t, func() error { return f.leading().Do([]semaphore.Request{raise})[0].Err })
	f.wantApplied("a")
	f.stop("a")
	lost := f.acquire("lost")
	f.stop("b", "c")
	f.start("a")
	f.prepareRecovery()
	f.start("a")

	if got := f.acquire("new"); got <= lost {
		t.Errorf("token %d after %d, which the survivor has missed", got, lost)
	}
}

// A recovery appends no entry, so the value still matches until the node has elected itself.
func TestRestartBeforeTheFirstElectionDoesNotRecoverAgain(t *testing.T) {
	t.Parallel()
	f, _ := loseQuorum(t)
	f.edit("a", func(c *Config) { c.ElectionTimeout = time.Minute })
	f.start("a")
	cluster := f.nodes["a"].store.Identity.Get().Cluster

	f.stop("a")
	f.start("a")

	if got := f.nodes["a"].store.Identity.Get().Cluster; got != cluster {
		t.Errorf("cluster %s after a second recovery, want %s", got, cluster)
	}
}

func TestRecoveredClusterRejectsFormerMembers(t *testing.T) {
	t.Parallel()
	f := recovered(t)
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
	f := recovered(t)
	f.wipe("b")
	f.start("b")
	f.wantMembers("ab")
	f.stop("a", "b")
	f.start("a") // nobody answers, as in the outage that the value was for
	f.wantLogged("a", "ignoring --recover-single")
	f.wantMembersOf("?a", "a")
}

func TestRecoveryIsSkippedIfTheOthersHaveReturned(t *testing.T) {
	t.Parallel()
	f, _ := loseQuorum(t)
	f.start("b", "c")
	f.acquire("x")
	f.start("a")
	f.wantLogged("a", "another member is running")
	f.wantMembers("abc")
	f.wantApplied("a")

	// The value is obsolete now, so it does not act when the node is alone.
	f.stop("a", "b", "c")
	f.start("a")
	f.start("b", "c")
	f.wantMembers("abc")
}

func TestEmptyNodesWaitForTheSurvivor(t *testing.T) {
	t.Parallel()
	f, token := loseQuorum(t)
	f.wipe("b")
	f.wipe("c")
	f.start("b", "c")
	f.wantUnready("b", "found 2 of 3 expected nodes")
	f.wantUnready("c", "found 2 of 3 expected nodes")

	f.start("a")
	f.wantMembers("abc")
	if got := f.acquire("h"); got != token {
		t.Errorf("token %d, want that of the old grant, %d", got, token)
	}
}

func TestInterruptedRecoveryIsFinishedAtTheNextStart(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b")
	f.acquire("h")
	id := f.nodes["a"].store.Identity.Get()
	f.stop("a", "b")
	id.Recovering = true
	if err := storage.WriteIdentity(f.cfg["a"].DataDir, id); err != nil {
		t.Fatal(err)
	}
	f.start("a")
	f.wantMembers("a")
}

func TestConflictingOptionsAreRejected(t *testing.T) {
	t.Parallel()
	for want, by := range map[string]func(*Config){
		"must be NODE@TERM:INDEX": func(c *Config) { c.RecoverSingle = "node-a" },
		"require --peer-listen":   func(c *Config) { c.Join = []string{"a:1"} },
		"must be between 0":       func(c *Config) { c.BootstrapExpect = -1 },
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
	a := f.nodes["a"]
	f.stop("a", "b")
	f.edit("a", func(c *Config) { c.RecoverSingle = storage.RecoveryPointOf(a.id, a.raft) })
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
