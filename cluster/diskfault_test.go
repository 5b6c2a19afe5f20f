package cluster

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// faultyDisk is a log store that hangs while gate is locked and fails while it is full.
type faultyDisk struct {
	raft.LogStore
	gate  sync.RWMutex
	full  bool          // guarded by gate
	delay time.Duration // of each write; guarded by gate
}

// StoreLogs implements raft.LogStore.
func (d *faultyDisk) StoreLogs(entries []*raft.Log) error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	if d.full {
		return storage.ErrNotWritten
	}
	<-time.After(d.delay)
	return d.LogStore.StoreLogs(entries)
}

func (d *faultyDisk) setDelay(delay time.Duration) {
	d.gate.Lock()
	defer d.gate.Unlock()
	d.delay = delay
}

func (d *faultyDisk) setFull(full bool) {
	d.gate.Lock()
	defer d.gate.Unlock()
	d.full = full
}

// onFaultyDisks opens a cluster and returns its leader, the leader's disk and the followers.
func onFaultyDisks(t *testing.T, count int) (leader *Node, disk *faultyDisk, followers []*Node) {
	t.Helper()
	disks := map[*Node]*faultyDisk{}
	nodes := openClusterWith(t, count, func(cfg Config) (*Node, error) {
		d := &faultyDisk{}
		cfg.handOverAfter = time.Hour // these tests decide themselves when the leader changes
		cfg.wrapLog = func(log raft.LogStore) raft.LogStore { d.LogStore = log; return d }
		n, err := Open(cfg)
		disks[n] = d
		return n, err
	})
	leader, followers = roles(t, nodes)
	return leader, disks[leader], followers
}

func doAsync(n *Node, r semaphore.Request) <-chan semaphore.Reply {
	reply := make(chan semaphore.Reply, 1)
	go func() { reply <- n.Do([]semaphore.Request{r})[0] }()
	return reply
}

func TestCommitIsInvisibleUntilLeaderFsyncs(t *testing.T) {
	leader, disk, followers := onFaultyDisks(t, 3)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	replies := []<-chan semaphore.Reply{doAsync(leader, forHolder("a", 0)), doAsync(followers[0], forHolder("b", 0))}
	testutil.Until(t, "committed in Raft", func() bool { return leader.raft.CommitIndex() > before })
	committed := time.Now()
	for _, n := range followers {
		testutil.Until(t, "contacted again", func() bool { return n.raft.LastContact().After(committed.Add(5 * commitTimeout)) })
		if got := n.raft.CommitIndex(); got > before {
			t.Errorf("a follower has commit index %d, but the leader has fsynced %d", got, before)
		}
	}
	for i, reply := range replies {
		select {
		case r := <-reply:
			t.Errorf("client %d was answered %+v before the leader had fsynced its request", i, r)
		default:
		}
	}
	disk.gate.Unlock()
	for i, reply := range replies {
		if r := <-reply; r.Err != nil || r.Value == nil {
			t.Errorf("client %d: got %+v, want a grant", i, r)
		}
	}
}

func TestOnlyMemberAnswersAfterFsync(t *testing.T) {
	leader, disk, _ := onFaultyDisks(t, 1)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 1})
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	reply := doAsync(leader, forHolder("a", 0))
	testutil.Until(t, "committed in Raft", func() bool { return leader.raft.AppliedIndex() > before })
	select {
	case r := <-reply:
		t.Errorf("answered %+v before the request was fsynced", r)
	default:
	}
	disk.gate.Unlock()
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
}

// waitForLeader waits until one of these nodes leads. It calls poll before each check.
func waitForLeader(t *testing.T, nodes []*Node, poll func()) {
	t.Helper()
	testutil.Until(t, "led by another", func() bool {
		poll()
		return slices.ContainsFunc(nodes, func(n *Node) bool { return n.proposer.isLeader() })
	})
}

func TestLeaderStepsDownWhenFsyncFails(t *testing.T) {
	leader, disk, followers := onFaultyDisks(t, 3)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.setFull(true)
	reply := doAsync(leader, forHolder("a", 0))
	waitForLeader(t, followers, func() {})
	acquire(t, followers[0], forHolder("b", 0))
	disk.setFull(false)
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
	if got := inspect(t, followers[1]).InUse; got != 2 {
		t.Errorf("%d permits in use, want 2", got)
	}
}

func TestTermChangeWaitsForFsync(t *testing.T) {
	leader, disk, followers := onFaultyDisks(t, 3)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	term := leader.raft.CurrentTerm()
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	reply := doAsync(leader, forHolder("a", 0))
	testutil.Until(t, "on the disks of the others", func() bool {
		return followers[0].raft.LastIndex() > before && followers[1].raft.LastIndex() > before
	})
	waitForLeader(t, followers, func() {
		leader.raft.LeadershipTransfer() // repeated, because it can time out on a slow machine
	})
	if got, err := leader.store.Stable.GetUint64([]byte("CurrentTerm")); got != term || err != nil {
		t.Errorf("term %d, %v, want %d until the log is fsynced", got, err, term)
	}
	disk.gate.Unlock()
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
}

func TestCloseDoesNotWaitForFailedDisk(t *testing.T) {
	leader, disk, _ := onFaultyDisks(t, 3)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.setFull(true)
	reply := doAsync(leader, forHolder("a", 0))
	testutil.Until(t, "stepped down", func() bool { return leader.raft.State() != raft.Leader })
	closeNode(t, leader)
	if r := <-reply; !errors.Is(r.Err, semaphore.Uncertain("a")) {
		t.Errorf("got %+v, want UNCERTAIN", r)
	}
}

func TestNoSnapshotAfterDiscardedEntry(t *testing.T) {
	m := bareNode(testConfig(""), "n").stateMachine
	m.beforeApply = func(index uint64) bool { return index < 2 }
	open := func(index uint64) *raft.Log {
		return &raft.Log{Index: index, Term: index, Type: raft.LogCommand, Data: fsm.EncodeTermStart(fsm.TermStart{Version: fsm.NewestVersion, Term: index, Process: 7})}
	}
	m.ApplyBatch([]*raft.Log{open(1)})
	if _, err := m.Snapshot(); err != nil {
		t.Errorf("got %v, want a snapshot of what was fsynced", err)
	}
	m.ApplyBatch([]*raft.Log{open(2)})
	if _, err := m.Snapshot(); err == nil {
		t.Error("a snapshot was taken without an entry that Raft considers applied")
	}
}
