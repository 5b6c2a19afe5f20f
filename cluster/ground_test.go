package cluster

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/storage"
	"github.com/semserver/semserver/fsm"
)

// follower is a node of Raft's that a test leads by hand, by hand.
type follower struct {
	t    *testing.T
	log  raft.LogStore
	wire *raft.InmemTransport // the leader's
}

func follow(t *testing.T, log raft.LogStore) *follower {
	cfg := testConfig("")
	cfg.PeerListen = "in memory"
	n := assemble(cfg, storage.Identity{ID: "f"}, nil)
	_, own := raft.NewInmemTransport("f")
	_, wire := raft.NewInmemTransport("l")
	wire.Connect("f", own)
	snapshots := raft.NewInmemSnapshotStore()
	log = groundedLog{log, snapshots}
	r, err := raft.NewRaft(n.raftConfig(), n.machine, log, raft.NewInmemStore(), snapshots, own)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	return &follower{t, log, wire}
}

// logStores are the log stores to choose from, empty.
func logStores(t *testing.T) map[string]raft.LogStore {
	stores := map[string]raft.LogStore{}
	for _, name := range []string{LogStoreWAL, LogStoreBoltDB} {
		_, s, err := openDirectory(Config{DataDir: t.TempDir(), LogStore: name}.complete())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.close(); err != nil {
				t.Error(err)
			}
		})
		stores[name] = s.log
	}
	return stores
}

func (f *follower) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("l"), Addr: []byte("l")}
}

func (f *follower) install(index uint64) {
	f.t.Helper()
	var state bytes.Buffer
	if _, err := fsm.New().Snapshot().WriteTo(&state); err != nil {
		f.t.Fatal(err)
	}
	members := raft.Configuration{Servers: []raft.Server{{ID: "f", Address: "f"}, {ID: "l", Address: "l"}}}
	args := &raft.InstallSnapshotRequest{
		RPCHeader: f.header(), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: index, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: 1, Size: int64(state.Len()),
	}
	var resp raft.InstallSnapshotResponse
	if err := f.wire.InstallSnapshot("f", "f", args, &resp, &state); err != nil || !resp.Success {
		f.t.Fatalf("install a snapshot: %+v, %v", resp, err)
	}
}

// send sends the entries after prev up to last, which are of this term, and reports whether they are accepted.
func (f *follower) send(prev, last, term uint64) bool {
	f.t.Helper()
	args := &raft.AppendEntriesRequest{RPCHeader: f.header(), Term: term, PrevLogEntry: prev, PrevLogTerm: 2}
	for i := prev + 1; i <= last; i++ {
		args.Entries = append(args.Entries, &raft.Log{Index: i, Term: term, Type: raft.LogNoop})
	}
	var resp raft.AppendEntriesResponse
	if err := f.wire.AppendEntries("f", "f", args, &resp); err != nil {
		f.t.Fatal(err)
	}
	return resp.Success
}

// want checks where the log ends, and in which term.
func (f *follower) want(last, term uint64) {
	f.t.Helper()
	var entry raft.Log
	if got, err := f.log.LastIndex(); got != last || err != nil {
		f.t.Fatalf("the log ends at %d, %v, want %d", got, err, last)
	}
	if err := f.log.GetLog(last, &entry); err != nil || entry.Term != term {
		f.t.Errorf("entry %d is of term %d, %v, want %d", last, entry.Term, err, term)
	}
}

// Raft would refuse them, and be sent the snapshot again and again.
func TestFollowerAcceptsTheFirstEntriesBehindASnapshotTwice(t *testing.T) {
	for name, log := range logStores(t) {
		t.Run(name, func(t *testing.T) {
			f := follow(t, log)
			f.install(10)
			f.send(10, 12, 2) // the leader does not hear of it
			if !f.send(10, 13, 2) {
				t.Error("refused when they are sent again")
			}
			f.want(13, 2)
		})
	}
}

func TestFollowerAcceptsOtherEntriesBehindASnapshotFromTheNextLeader(t *testing.T) {
	for name, log := range logStores(t) {
		t.Run(name, func(t *testing.T) {
			f := follow(t, log)
			f.install(10)
			f.send(10, 12, 2)
			if !f.send(10, 11, 3) {
				t.Error("refused from the next leader, who has not got what the last one sent")
			}
			f.want(11, 3)
		})
	}
}

// A leader has to see that the entry is missing, and to send the snapshot.
func TestEntryBeforeTheLogIsOnlyKnownFromASnapshot(t *testing.T) {
	f := follow(t, raft.NewInmemStore())
	f.install(10)
	f.send(10, 12, 2)
	for index, want := range map[uint64]error{9: raft.ErrLogNotFound, 10: nil, 11: nil, 13: raft.ErrLogNotFound} {
		if err := f.log.GetLog(index, new(raft.Log)); err != want { //nolint:errorlint // as Raft compares it
			t.Errorf("entry %d: got %v, want %v", index, err, want)
		}
	}
}
