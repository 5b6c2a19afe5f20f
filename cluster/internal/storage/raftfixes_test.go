package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}

// installSnapshot starts a follower on s, sends it a snapshot that ends with entry 10 of term 2, and returns the leader's
// transport.
func installSnapshot(t *testing.T, s *Store) raft.Transport {
	t.Helper()
	_, follower := raft.NewInmemTransport("follower")
	_, leader := raft.NewInmemTransportWithTimeout("leader", time.Minute)
	leader.Connect("follower", follower)
	r, err := raft.NewRaft(raftConfig(s), &raft.MockFSM{}, s.Log, s.Stable, s.Snapshots, follower)
	must(t, err)
	t.Cleanup(func() { must(t, r.Shutdown().Error()) })

	const emptyState = "\x90" // an empty MessagePack array
	must(t, leader.InstallSnapshot("", "follower", &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 10, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: int64(len(emptyState)),
	}, new(raft.InstallSnapshotResponse), strings.NewReader(emptyState)))
	return leader
}

func TestFollowerAcceptsEntriesAfterItsLogReachedBeyondTheSnapshot(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	write(t, s, 1, 1, 15)
	leader := installSnapshot(t, s)

	var resp raft.AppendEntriesResponse
	for _, sent := range [][]*raft.Log{nil, entries(2, 11, 12), entries(2, 11, 20)} {
		must(t, leader.AppendEntries("", "follower", &raft.AppendEntriesRequest{
			RPCHeader: leaderHeader, Term: 2, PrevLogEntry: 10, PrevLogTerm: 2, Entries: sent,
		}, &resp))
		if !resp.Success {
			t.Fatalf("the follower rejected %d entries", len(sent))
		}
		wantLog(t, s, sent)
	}
	if resp.LastLog != 12 {
		t.Errorf("the follower reported the last index %d, want 12", resp.LastLog)
	}
}

func TestFollowerAcceptsResentEntriesAfterSnapshot(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	leader := installSnapshot(t, s)

	// The first entries, a resend after a lost response, and different entries from the next leader.
	for _, sent := range [][]*raft.Log{entries(2, 11, 12), entries(2, 11, 13), entries(3, 11, 11)} {
		must(t, leader.AppendEntries("", "follower", &raft.AppendEntriesRequest{
			RPCHeader: leaderHeader, Term: sent[0].Term, PrevLogEntry: 10, PrevLogTerm: 2, Entries: sent,
		}, new(raft.AppendEntriesResponse)))
		wantLog(t, s, sent)
	}
	for index, want := range map[uint64]error{9: raft.ErrLogNotFound, 10: nil, 12: raft.ErrLogNotFound} {
		if err := s.Log.GetLog(index, new(raft.Log)); err != want { // Raft also compares with ==
			t.Errorf("entry %d: got %v, want %v", index, err, want)
		}
	}
}
