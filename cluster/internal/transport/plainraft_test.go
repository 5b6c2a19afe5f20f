package transport

// These tests show the defects of cluster/WORKAROUNDS.md in a follower that has only hashicorp/raft's own transport,
// stores and state machine. The tests play the leader. If one fails after an upgrade, its workaround may be obsolete.

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// plainFollower starts with the uncommitted entries 1 to 3 of term 1. Its leader has term 2.
type plainFollower struct {
	t      *testing.T
	log    *plainLog
	fsm    *raft.MockFSM
	leader *raft.InmemTransport
}

// plainLog allows no gaps, like raft-wal, and fails its writes on request.
type plainLog struct {
	monotonicStore
	err error
}

func (l *plainLog) StoreLogs(entries []*raft.Log) error {
	if l.err != nil {
		return l.err
	}
	return l.LogStore.StoreLogs(entries)
}

func withPlainFollower(t *testing.T, test func(*testing.T, plainFollower)) {
	synctest.Test(t, func(t *testing.T) {
		store := raft.NewInmemStore()
		store.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}})
		_, inbound := raft.NewInmemTransport("follower")
		_, leader := raft.NewInmemTransport("leader")
		leader.Connect("follower", inbound)
		f := plainFollower{t: t, log: &plainLog{monotonicStore: monotonicStore{store}}, fsm: &raft.MockFSM{}, leader: leader}

		cfg := raft.DefaultConfig()
		cfg.LocalID = "follower"
		cfg.Logger = hclog.NewNullLogger()
		follower, err := raft.NewRaft(cfg, f.fsm, f.log, store, raft.NewInmemSnapshotStore(), inbound)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { follower.Shutdown().Error() }()
		test(t, f)
	})
}

// send sends a request, and checks whether the follower accepts it.
func (f plainFollower) send(request raft.AppendEntriesRequest, wantSuccess bool) {
	f.t.Helper()
	request.RPCHeader = leaderHeader
	request.Term = 2
	var resp raft.AppendEntriesResponse
	err := f.leader.AppendEntries("follower", "follower", &request, &resp)
	if err != nil || resp.Success != wantSuccess {
		f.t.Fatalf("got success %t and error %v, want success %t", resp.Success, err, wantSuccess)
	}
}

// install sends a snapshot that ends with this entry.
func (f plainFollower) install(index, term uint64) {
	f.t.Helper()
	const emptyState = "\x90" // an empty MessagePack array
	var resp raft.InstallSnapshotResponse
	err := f.leader.InstallSnapshot("follower", "follower", &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: int64(len(emptyState)),
	}, &resp, strings.NewReader(emptyState))
	if err != nil || !resp.Success {
		f.t.Fatalf("install snapshot: got success %t and error %v", resp.Success, err)
	}
}

// entryAfter returns a request with the leader's entry that follows the given one.
func entryAfter(index, term uint64) raft.AppendEntriesRequest {
	return raft.AppendEntriesRequest{PrevLogEntry: index, PrevLogTerm: term, Entries: []*raft.Log{{Index: index + 1, Term: 2}}}
}

func TestPlainRaftAppliesUnmatchedEntries(t *testing.T) {
	withPlainFollower(t, func(t *testing.T, f plainFollower) {
		f.send(raft.AppendEntriesRequest{PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 3}, true)
		synctest.Wait()
		if got := len(f.fsm.Logs()); got != 3 {
			t.Errorf("%d entries were applied, want 3, although only the first is known to match", got)
		}
	})
}

func TestPlainRaftDeletesEntriesAfterSnapshot(t *testing.T) {
	withPlainFollower(t, func(t *testing.T, f plainFollower) {
		f.install(2, 1)
		if f.log.GetLog(3, new(raft.Log)) == nil {
			t.Error("the entry after a matching snapshot was kept")
		}
	})
}

func TestPlainRaftRemembersDeletedLog(t *testing.T) {
	for _, index := range []uint64{2, 3} {
		withPlainFollower(t, func(_ *testing.T, f plainFollower) {
			f.install(index, 2)
			f.send(entryAfter(index, 2), false)
		})
	}
}

func TestPlainRaftRejectsResentEntryAfterSnapshot(t *testing.T) {
	withPlainFollower(t, func(_ *testing.T, f plainFollower) {
		f.install(9, 2)
		f.send(entryAfter(9, 2), true)
		f.send(entryAfter(9, 2), false)
	})
}

func TestPlainRaftRejectsRetryOfFailedReplacement(t *testing.T) {
	withPlainFollower(t, func(_ *testing.T, f plainFollower) {
		f.log.err = io.ErrShortWrite
		f.send(entryAfter(1, 1), false)
		f.log.err = nil
		f.send(entryAfter(1, 1), false)
	})
}
