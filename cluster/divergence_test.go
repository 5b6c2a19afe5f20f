package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testutil"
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

// divergedCluster returns a cluster in which node a has diverged from the others, and all nodes have just
// been asked for a checksum.
func divergedCluster(t *testing.T, leader string, names ...string) *testCluster {
	f := formed(t, names...)
	postponeChecksums := func() {
		for _, n := range f.nodes {
			n.checksummer.cost.Store(int64(time.Hour))
		}
	}
	postponeChecksums()
	f.acquire("original")
	for _, n := range f.nodes {
		testutil.Until(t, "grant applied", func() bool { return n.stateMachine.view.Load().stats.Holders == 1 })
	}
	f.stop("a")
	f.edit("a", func(c *Config) { c.wrapLog = func(l raft.LogStore) raft.LogStore { return alteredLog{l} } })
	f.start("a")
	postponeChecksums()
	n := f.nodes[leader]
	testutil.Await(t, func() error {
		if err := n.Transfer(t.Context(), n.id); err != nil {
			return err
		}
		tick := fsm.NewEntry(fsm.NewestVersion, n.Term()).Seal(0, 0)
		return n.raft.ApplyLog(raft.Log{Data: tick, Extensions: []byte(checksumMark)}, 0).Error()
	})
	return f
}

func TestDivergedMinorityStops(t *testing.T) {
	t.Parallel()
	for role, leader := range map[string]string{"leader": "a", "follower": "b"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			f := divergedCluster(t, leader, "a", "b", "c")
			f.wantFatal("a", "diverged")
			if f.nodes["a"].proposer.isLeader() {
				t.Error("the diverged node has not handed over")
			}
			f.stop("a")
			if err := f.open("a"); !errors.Is(err, storage.ErrDiverged) {
				t.Errorf("Open = %v, want %v", err, storage.ErrDiverged)
			}
			f.acquire("next")
			for name, n := range f.nodes {
				testutil.Await(t, n.Ready)
				if len(f.fatal[name]) > 0 {
					t.Errorf("%s stopped: %v", name, <-f.fatal[name])
				}
			}
			f.edit("a", func(c *Config) { c.Join, c.BootstrapExpect, c.RecoverSingle = nil, 0, true })
			f.start("a") // the operator can overrule the majority
		})
	}
}

func TestDivergenceWithoutMajorityStopsNoNode(t *testing.T) {
	t.Parallel()
	f := divergedCluster(t, "b", "a", "b")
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
