package transport

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}

// startFollower returns a follower with the uncommitted entries 1 to 3 of term 1, and a transport to it.
func startFollower(t *testing.T) (*raft.Raft, raft.LogStore, *RaftTransport) {
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = "follower", hclog.NewNullLogger()
	store := raft.NewInmemStore()
	store.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}})
	inbound := NewRaft(RaftConfig{Address: "follower", Logger: cfg.Logger})
	follower, err := raft.NewRaft(cfg, &raft.MockFSM{}, monotonicStore{store}, store, raft.NewInmemSnapshotStore(), inbound)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { follower.Shutdown().Error() })
	return follower, store, transportTo(t, inbound)
}

// transportTo returns a transport whose connections all lead to inbound.
func transportTo(t *testing.T, inbound *RaftTransport) *RaftTransport {
	leader := NewRaft(RaftConfig{
		Dial: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			t.Cleanup(func() { client.Close() })
			inbound.Handle(server, Peer{})
			return client, nil
		},
		Observe:     func(raft.ServerID, raft.ServerAddress, error) {},
		LimitCommit: func(index uint64) uint64 { return index },
		Logger:      hclog.NewNullLogger(),
	})
	t.Cleanup(func() { leader.Close() })
	return leader
}

type monotonicStore struct{ raft.LogStore }

func (monotonicStore) IsMonotonic() bool { return true }

func TestFollowerCommitsOnlyMatchedEntries(t *testing.T) {
	follower, _, leader := startFollower(t)
	request := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 3}
	if err := leader.AppendEntries("follower", "", request, new(raft.AppendEntriesResponse)); err != nil {
		t.Fatal(err)
	}
	if got := follower.CommitIndex(); got != 1 {
		t.Errorf("got commit index %d, want 1", got)
	}
}

func TestRequestIsFilledOnlyWithCommittedEntriesThatFit(t *testing.T) {
	const third = catchUpBytes / 3
	for name, c := range map[string]struct {
		sizes              []int // of the entries in the log; Raft's request has the first
		committed, fsynced uint64
		want               int
	}{
		"all":           {[]int{1, 1, 1}, 3, 3, 3},
		"not committed": {[]int{1, 1, 1}, 2, 3, 2},
		"not fsynced":   {[]int{1, 1, 1}, 3, 2, 2},
		"deleted":       {[]int{1, 1}, 3, 3, 2},
		"placeholder":   {[]int{1, 0, 1}, 3, 3, 1},
		"full":          {[]int{third, third, third}, 3, 3, 2},
		"large entry":   {[]int{1, catchUpBytes, 1}, 3, 3, 1},
	} {
		var entries []*raft.Log
		for i, size := range c.sizes {
			entries = append(entries, &raft.Log{Index: uint64(i + 1), Term: 1, Data: make([]byte, size)})
		}
		log := raft.NewInmemStore()
		log.StoreLogs(entries)

		args := &raft.AppendEntriesRequest{Entries: []*raft.Log{entries[0]}, LeaderCommitIndex: c.committed}
		limitCommit := func(index uint64) uint64 { return min(index, c.fsynced) }
		AddCommitted(args, &raft.AppendEntriesResponse{Success: true}, limitCommit, log)
		if got := len(args.Entries); got != c.want {
			t.Errorf("%s: the request has %d entries, want %d", name, got, c.want)
		}
	}
}

func TestSnapshotDeletesOnlyAnOutdatedLog(t *testing.T) {
	for snapshotIndex, wantLast := range map[uint64]uint64{2: 3, 9: 0} {
		_, log, leader := startFollower(t)
		const emptyState = "\x90" // an empty MessagePack array
		var resp raft.InstallSnapshotResponse
		err := leader.InstallSnapshot("follower", "", &raft.InstallSnapshotRequest{
			RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: snapshotIndex, LastLogTerm: 1,
			Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: int64(len(emptyState)),
		}, &resp, strings.NewReader(emptyState))
		if last, _ := log.LastIndex(); err != nil || !resp.Success || last != wantLast {
			t.Errorf("snapshot at %d: got success %t, error %v, last index %d; want last index %d", snapshotIndex, resp.Success, err, last, wantLast)
		}
	}
}

func TestFollowerAcceptsEntriesAfterAConflictAtTheSnapshotsIndex(t *testing.T) {
	follower, _, leader := startFollower(t)
	const emptyState = "\x90" // an empty MessagePack array
	err := leader.InstallSnapshot("follower", "", &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 3, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: int64(len(emptyState)),
	}, new(raft.InstallSnapshotResponse), strings.NewReader(emptyState))
	if err != nil {
		t.Fatal(err)
	}

	request := &raft.AppendEntriesRequest{
		RPCHeader: leaderHeader, Term: 2, PrevLogEntry: 3, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 4, Term: 2}},
	}
	var resp raft.AppendEntriesResponse
	err = leader.AppendEntries("follower", "", request, &resp)
	if err != nil || !resp.Success || follower.LastIndex() != 4 {
		t.Errorf("got success %t, error %v, last index %d; want entry 4 appended", resp.Success, err, follower.LastIndex())
	}
	if request.PrevLogEntry != 3 {
		t.Error("Raft's request was modified")
	}
}

func TestHeartbeatsTakeNoFastPath(t *testing.T) {
	inbound := NewRaft(RaftConfig{Logger: hclog.NewNullLogger()})
	defer inbound.Close()
	fastPath := make(chan raft.RPC, 1)
	inbound.SetHeartbeatHandler(func(rpc raft.RPC) { fastPath <- rpc })

	leader := transportTo(t, inbound)
	sent := make(chan error)
	go func() {
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: 1}
		sent <- leader.AppendEntries("follower", "", heartbeat, new(raft.AppendEntriesResponse))
	}()

	var rpc raft.RPC
	select {
	case rpc = <-inbound.Consumer():
	case rpc = <-fastPath:
		t.Error("the heartbeat has bypassed Raft's main goroutine")
	}
	rpc.Respond(new(raft.AppendEntriesResponse), nil)
	if err := <-sent; err != nil {
		t.Error(err)
	}
}
