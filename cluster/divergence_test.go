package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// alteredLog makes a node compute another state when it replays its log: it renames a holder.
type alteredLog struct{ raft.LogStore }

func (l alteredLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if err == nil && bytes.Contains(entry.Data, []byte("original")) {
		body := bytes.ReplaceAll(entry.Data[:len(entry.Data)-4], []byte("original"), []byte("modified"))
		entry.Data = binary.LittleEndian.AppendUint32(body, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	}
	return err
}

// divergedCluster returns a cluster in which node a has diverged from the others. No node has a checksum of that yet.
func divergedCluster(t *testing.T, names ...string) *testCluster {
	f := formed(t, names...)
	f.postponeChecksums()
	f.acquire("original")
	for _, n := range f.nodes {
		testutil.Until(t, "grant applied", func() bool { return n.stateMachine.view.Load().stats.Holders == 1 })
	}
	f.stop("a")
	f.edit("a", func(c *Config) { c.wrapLog = func(l raft.LogStore) raft.LogStore { return alteredLog{l} } })
	f.start("a")
	f.postponeChecksums()
	return f
}

func (f *testCluster) postponeChecksums() {
	for _, n := range f.nodes {
		n.checksummer.cost.Store(int64(time.Hour))
	}
}

// tick makes a node the leader, and commits an entry with the given extensions.
func (f *testCluster) tick(leader, extensions string) {
	n := f.nodes[leader]
	testutil.Await(f.t, func() error {
		if err := n.Transfer(f.t.Context(), n.id); err != nil {
			return err
		}
		tick := fsm.NewEntry(fsm.NewestVersion, n.raft.CurrentTerm()).Seal(0, 0)
		return n.raft.ApplyLog(raft.Log{Data: tick, Extensions: []byte(extensions)}, 0).Error()
	})
}

// copyState makes one node install a snapshot of another. It stops the others, so that they cannot send theirs.
func (f *testCluster) copyState(from, to string, others ...string) {
	f.stop(to)
	f.tick(from, "")
	f.tick(from, "")
	f.stop(others...)

	source := f.nodes[from].raft
	cfg := source.ReloadableConfig()
	cfg.TrailingLogs = 1
	testutil.Await(f.t, func() error { return errors.Join(source.ReloadConfig(cfg), source.Snapshot().Error()) })
	f.stop(from) // until then, raft-wal still finds the deleted entries
	f.start(from, to)
	f.postponeChecksums()
	testutil.Until(f.t, "snapshot installed", func() bool { return f.nodes[to].raft.Stats()["last_snapshot_index"] != "0" })
}

func TestCopyOfADivergedStateDoesNotOutvoteTheCorrectOne(t *testing.T) {
	t.Parallel()
	f := divergedCluster(t, "a", "b", "c")
	f.copyState("a", "c", "b")
	f.stop("c") // the node must remember where its state comes from
	f.start("b", "c")
	f.postponeChecksums()
	f.tick("b", checksumMark)

	f.wantUnready("b", "none has a majority")
	if len(f.fatal["b"]) > 0 {
		t.Errorf("the correct node stopped: %v", <-f.fatal["b"])
	}
}

func TestCopyCountsOnceItIsConfirmed(t *testing.T) {
	t.Parallel()
	f := formed(t, "a", "b", "c")
	f.postponeChecksums()
	f.copyState("a", "c", "b")
	if a, c := f.nodes["a"].checksum(), f.nodes["c"].checksum(); a.Copied || !c.Copied {
		t.Fatalf("got %+v from the source and %+v from the copy", a, c)
	}

	f.start("b")
	f.tick("a", checksumMark)
	testutil.Until(t, "copy confirmed", func() bool { return !f.nodes["c"].checksum().Copied })
}

func TestCopiesWinOnlyUnanimously(t *testing.T) {
	copied := membership.Checksum{Index: 9, Sum: 1, Copied: true}
	voters := map[string]membership.Checksum{"a": {Index: 9, Sum: 1}, "b": copied, "c": {}}
	if winner, _ := majorityAt(9, voters); winner != "" {
		t.Errorf("got winner %q while a voter is missing", winner)
	}
	voters["c"] = copied
	if winner, _ := majorityAt(9, voters); winner == "" {
		t.Error("got no winner although all voters agree")
	}
}

func TestDivergedMinorityStops(t *testing.T) {
	t.Parallel()
	for role, leader := range map[string]string{"leader": "a", "follower": "b"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			f := divergedCluster(t, "a", "b", "c")
			f.tick(leader, checksumMark)
			f.wantFatal("a", "diverged")
			if f.nodes["a"].proposer.isLeader() {
				t.Error("the diverged node has not handed over")
			}
			f.stop("a")
			refusal := f.open("a")
			if !errors.Is(refusal, storage.ErrDiverged) {
				t.Fatalf("Open = %v, want %v", refusal, storage.ErrDiverged)
			}
			f.acquire("next")
			for name, n := range f.nodes {
				testutil.Await(t, n.Ready)
				if len(f.fatal[name]) > 0 {
					t.Errorf("%s stopped: %v", name, <-f.fatal[name])
				}
			}

			// The operator can overrule the majority, but only after stopping it.
			_, point, _ := strings.Cut(refusal.Error(), "--recover-single=")
			f.edit("a", func(c *Config) { c.RecoverSingle = point })
			if err := f.open("a"); !errors.Is(err, storage.ErrDiverged) {
				t.Fatalf("Open beside the majority = %v, want %v", err, storage.ErrDiverged)
			}
			f.stop("b", "c")
			f.start("a")
			f.wantMembers("a")
		})
	}
}

func TestDivergenceWithoutMajorityStopsNoNode(t *testing.T) {
	t.Parallel()
	f := divergedCluster(t, "a", "b")
	f.tick("b", checksumMark)
	for name := range f.nodes {
		f.wantUnready(name, "none has a majority")
		f.wantLogged(name, "none has a majority")
		if len(f.fatal[name]) > 0 {
			t.Errorf("%s stopped: %v", name, <-f.fatal[name])
		}
	}
	f.acquire("next")
}

func TestChecksumsOfOtherIndexesDoNotVote(t *testing.T) {
	voters := map[string]membership.Checksum{"a": {Index: 9, Sum: 1}, "b": {Index: 5, Sum: 2}, "c": {Index: 5, Sum: 2}}
	if winner, differ := majorityAt(9, voters); winner != "" || differ {
		t.Errorf("got winner %q, differ %t; want no result", winner, differ)
	}
}

func TestLeaderMarksAnEntryPerInterval(t *testing.T) {
	withLeader(t, func(t *testing.T, c *fakeRaft) {
		c.capacity(1)
		c.grant("a")
		time.Sleep(3*minChecksumInterval + minChecksumInterval/2)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.marks != 3 {
			t.Errorf("got %d marked entries, want 3", c.marks)
		}
	})
}
