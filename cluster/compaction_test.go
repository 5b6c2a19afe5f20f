package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// withFakeTime opens a real node whose time passes only while nothing happens.
func withFakeTime(t *testing.T, snapshotBytes int64, test func(*testing.T, *Node)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir())
		cfg.SnapshotBytes = snapshotBytes
		n := openNode(t, cfg)
		defer closeNode(t, n)
		do(t, n, semaphore.Create{Key: "k", Capacity: 1})
		test(t, n)
	})
}

func snapshotsOf(t *testing.T, n *Node) []string {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(n.cfg.DataDir, "snapshots"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// write makes the log grow by a number of bytes.
func write(t *testing.T, n *Node, size int) {
	t.Helper()
	for size > 0 {
		label := strings.Repeat("x", min(size, semaphore.MaxName))
		do(t, n, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: semaphore.Persist, Label: label, NewToken: true})
		size -= len(label)
	}
}

func TestSnapshotIsTakenWheneverEnoughLogHasBeenWritten(t *testing.T) {
	const enough = 64 << 10
	withFakeTime(t, enough, func(t *testing.T, n *Node) {
		count := func(when string, want int) {
			t.Helper()
			time.Sleep(2 * compactionPoll)
			if got := snapshotsOf(t, n); len(got) != want {
				t.Fatalf("%s: snapshots %v, want %d", when, got, want)
			}
		}
		write(t, n, enough/2)
		count("after half of the log", 0)
		write(t, n, enough/2)
		count("after all of it", 1)
		write(t, n, enough/2)
		count("after half of it again", 1)
		write(t, n, enough/2)
		count("after all of it again", 2)
	})
}

func TestSnapshotIsTakenAfterManySmallEntries(t *testing.T) {
	withFakeTime(t, 64<<20, func(t *testing.T, n *Node) {
		// One lease makes the leader tick every second. Skip all but the last minute of ticks.
		acquire(t, n, semaphore.Acquire{Key: "k", Holder: "h", Permits: 1, Lease: time.Hour})
		n.stateMachine.logEntries.Store(100_000 - 60)

		time.Sleep(50 * time.Second)
		if got := snapshotsOf(t, n); len(got) != 0 {
			t.Fatalf("snapshots %v, want none yet", got)
		}
		time.Sleep(20 * time.Second)
		if got := snapshotsOf(t, n); len(got) != 1 {
			t.Fatalf("snapshots %v, want one", got)
		}
	})
}

func TestSnapshotIsDueAfterExpensiveEntries(t *testing.T) {
	var now time.Duration
	cfg := testConfig("")
	cfg.Clock.Monotonic = func() time.Duration { // makes each entry take a second
		now += time.Second
		return now
	}
	n := bareNode(cfg, "n")

	for term := uint64(1); term <= 5; term++ {
		if n.snapshotDue() {
			t.Fatalf("a snapshot is due before entry %d", term)
		}
		start := fsm.TermStart{Version: fsm.NewestVersion, Term: term, Process: 7}
		n.stateMachine.Apply(&raft.Log{Index: term, Term: term, Data: fsm.EncodeTermStart(start)})
	}
	if !n.snapshotDue() {
		t.Error("no snapshot is due, although a replay would take 5 s")
	}
}

func TestLargeStateIsWrittenLessOften(t *testing.T) {
	cfg := testConfig("")
	for name, grow := range map[string]func(m *stateMachine){
		"bytes":   func(m *stateMachine) { m.logBytes.Add(cfg.SnapshotBytes) },
		"entries": func(m *stateMachine) { m.logEntries.Add(snapshotEntries) },
		"time":    func(m *stateMachine) { m.logNanos.Add(int64(snapshotApplyTime)) },
	} {
		n := bareNode(cfg, "n")
		n.stateMachine.view.Store(&stateView{stats: fsm.Stats{Memory: 3 * largeState}})
		for times := 1; times <= 3; times++ {
			grow(n.stateMachine)
			if got, want := n.snapshotDue(), times == 3; got != want {
				t.Errorf("%d times the limit of %s: got due = %v, want %v", times, name, got, want)
			}
		}
	}
}

func TestFailedSnapshotIsRetriedWithoutMoreWrites(t *testing.T) {
	const enough = 16 << 10
	withFakeTime(t, enough, func(t *testing.T, n *Node) {
		// A file in place of the directory makes every snapshot fail.
		dir := filepath.Join(n.cfg.DataDir, "snapshots")
		if err := errors.Join(os.Remove(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		write(t, n, enough)
		time.Sleep(time.Minute)
		if err := n.Ready(); err != nil {
			t.Errorf("got %v, want a node that serves without snapshots", err)
		}

		if err := errors.Join(os.Remove(dir), os.Mkdir(dir, 0o700)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := snapshotsOf(t, n); len(got) != 1 {
			t.Errorf("snapshots %v, want one", got)
		}
	})
}

func TestHalfOfTheLogStaysBehindASnapshot(t *testing.T) {
	withFakeTime(t, 64<<20, func(t *testing.T, n *Node) {
		const entries = 4 * minTrailingLogs
		for range entries {
			n.raft.Apply(fsm.NewEntry(fsm.NewestVersion, 1).Seal(0, 0), 0)
		}
		if err := n.raft.Barrier(0).Error(); err != nil {
			t.Fatal(err)
		}
		if err := n.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		first, err := n.store.Log.FirstIndex()
		if err != nil {
			t.Fatal(err)
		}
		if kept := n.raft.LastIndex() - first; kept < entries/2-2 || kept > entries/2+2 {
			t.Errorf("%d entries stay, want about %d", kept, entries/2)
		}
	})
}

func TestSnapshotIsRetriedDuringChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusals := []error{raft.ErrLeadershipTransferInProgress, refusedSnapshot(t), nil}
		took := 0
		err := retryDuringChange(t.Context(), func() error {
			took++
			return refusals[took-1]
		})
		if err != nil || took != len(refusals) {
			t.Errorf("got %v at attempt %d, want it done at attempt %d", err, took, len(refusals))
		}
	})
}

func TestSnapshotTimesOutAsClusterDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := retryDuringChange(ctx, func() error { return raft.ErrLeadershipTransferInProgress })
		wantCode(t, "snapshot", err, semaphore.CodeDown)
	})
}

func TestSnapshotThatFailsIsNotTriedAgain(t *testing.T) {
	t.Parallel()
	full := errors.New("disk full")
	took := 0
	err := retryDuringChange(t.Context(), func() error { took++; return full })
	if !errors.Is(err, full) || took != 1 {
		t.Errorf("got %v after %d attempts, want %v after one", err, took, full)
	}
}

// refusedSnapshot is Raft's error for a snapshot during which the members changed.
func refusedSnapshot(t *testing.T) error {
	t.Helper()
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = "a", raftLogger(testConfig(t.TempDir()).Logger)
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = standaloneElectionTimeout, standaloneElectionTimeout, standaloneElectionTimeout
	_, trans := raft.NewInmemTransport("a")
	store, machine := raft.NewInmemStore(), &changingMachine{t: t}
	r, err := raft.NewRaft(cfg, machine, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	machine.raft = r
	alone := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	if err := r.BootstrapCluster(alone).Error(); err != nil {
		t.Fatal(err)
	}
	testutil.Until(t, "leads", func() bool { return r.State() == raft.Leader })
	if err := r.Apply(nil, 0).Error(); err != nil {
		t.Fatal(err)
	}
	refusal := r.Snapshot().Error()
	if refusal == nil {
		t.Fatal("Raft has written a snapshot while its members changed")
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	return refusal
}

// changingMachine is a state machine that sees the members change while its snapshot is taken.
type changingMachine struct {
	t    *testing.T
	raft *raft.Raft
}

func (c *changingMachine) Apply(*raft.Log) any         { return nil }
func (c *changingMachine) Restore(io.ReadCloser) error { return nil }
func (c *changingMachine) Release()                    {}

func (c *changingMachine) Persist(sink raft.SnapshotSink) error { return sink.Close() }

func (c *changingMachine) Snapshot() (raft.FSMSnapshot, error) {
	before := c.raft.CommitIndex()
	c.raft.AddNonvoter("b", "b", 0, 0)
	testutil.Until(c.t, "decided", func() bool { return c.raft.CommitIndex() > before })
	return c, nil
}

// fill makes many grants of "big", and so a large state.
func fill(t *testing.T, n *Node, grants int) {
	t.Helper()
	do(t, n, semaphore.Create{Key: "big", Capacity: int64(grants)})
	const callers = 8
	var work sync.WaitGroup
	for caller := range callers {
		work.Go(func() {
			for from := caller * semaphore.MaxBatch; from < grants; from += callers * semaphore.MaxBatch {
				var run []semaphore.Request
				for i := from; i < min(grants, from+semaphore.MaxBatch); i++ {
					run = append(run, semaphore.Acquire{Key: "big", Holder: fmt.Sprint("holder ", i), Permits: 1, Lease: time.Hour})
				}
				// A slow machine can cause an election. Repeating the batch is safe.
				for began := time.Now(); ; {
					replies := n.Do(run)
					i := slices.IndexFunc(replies, func(r semaphore.Reply) bool { return r.Value == nil })
					if i < 0 {
						break
					}
					if time.Since(began) > 3*testTimeout {
						t.Errorf("got %+v, want a grant", replies[i])
						return
					}
				}
			}
		})
	}
	work.Wait()
}

// outage waits until a permit is granted again, and returns how long that took.
func (f *testCluster) outage() time.Duration {
	f.t.Helper()
	began := time.Now()
	for try := 0; ; try++ {
		for _, n := range f.nodes {
			reply := n.Do([]semaphore.Request{semaphore.Acquire{Key: "door", Holder: fmt.Sprint(try), Permits: 1, Create: true, Capacity: 1 << 20}})[0]
			if _, ok := reply.Value.(*semaphore.Grant); ok {
				return time.Since(began)
			}
			if !errors.Is(reply.Err, semaphore.ErrDown) && !errors.Is(reply.Err, semaphore.Uncertain("")) {
				f.t.Fatalf("got %+v, want a grant or no decision", reply)
			}
		}
		if time.Since(began) > 3*testTimeout {
			f.t.Fatal("nothing is granted any more")
		}
	}
}

// A follower answers no heartbeats while it installs a snapshot. With the third node down, the leader steps
// down. The cluster must recover afterwards and lose nothing.
//
// Not parallel, because of its load; see testCluster.
func TestSnapshotInstallWithBareQuorum(t *testing.T) {
	const grants = 60_000
	f := newTestCluster(t, 3, 3)
	f.start("a", "b", "c")
	f.wantMembers("abc")
	leader := f.leader()
	var others []string
	for _, name := range []string{"a", "b", "c"} {
		if name != leader {
			others = append(others, name)
		}
	}
	behind, dead := others[0], others[1]
	f.stop(behind)
	fill(t, f.nodes[leader], grants)
	for range 2 * minTrailingLogs { // so that its missing entries are compacted away
		do(t, f.nodes[leader], semaphore.Inspect{Key: "big"})
	}
	for range 2 { // a snapshot leaves half of what was written since the last one
		if err := f.nodes[leader].Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		do(t, f.nodes[leader], semaphore.Inspect{Key: "big"})
	}
	f.start(behind)
	f.stop(dead)
	t.Logf("nothing was granted for %v", f.outage())
	f.eventually(func() string {
		if got := f.nodes[behind].stateMachine.view.Load().stats.Holders; got < grants {
			return fmt.Sprintf("the node that was behind knows %d grants", got)
		}
		return ""
	})
	for _, name := range []string{leader, behind} {
		if info := do(t, f.nodes[name], semaphore.Inspect{Key: "big"}).(*semaphore.Info); info.Holders != grants {
			t.Errorf("%s: got %d holders, want %d", name, info.Holders, grants)
		}
	}
}
