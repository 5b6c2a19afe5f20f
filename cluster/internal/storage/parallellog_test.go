package storage

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestReviewedVersions(t *testing.T) {
	goMod := string(readFile(t, "../../../go.mod"))
	for _, c := range []struct{ module, version, files string }{
		{"github.com/hashicorp/raft", "v1.7.3", "parallellog.go and cluster/WORKAROUNDS.md"},
		{"github.com/hashicorp/raft-wal", "v0.4.0", "integrity.go, wal.go, walfixes.go and walformat.go"},
	} {
		// A second mention would be a replace directive.
		if !strings.Contains(goMod, c.module+" "+c.version+"\n") || strings.Count(goMod, c.module+" ") != 1 {
			t.Errorf("go.mod does not use %s %s; check the assumptions in %s, then update this test", c.module, c.version, c.files)
		}
	}
}

// fakeDisk is a log store with slow and optionally failing writes.
type fakeDisk struct {
	*raft.InmemStore
	latency time.Duration
	failing atomic.Bool
}

func (d *fakeDisk) StoreLogs(entries []*raft.Log) error {
	time.Sleep(d.latency)
	if d.failing.Load() {
		return syscall.EIO
	}
	if last, _ := d.LastIndex(); entries[0].Index != last+1 {
		return fmt.Errorf("entry %d written after entry %d", entries[0].Index, last)
	}
	return d.InmemStore.StoreLogs(entries)
}

type fakeRaft raft.RaftState

func (r fakeRaft) State() raft.RaftState           { return raft.RaftState(r) }
func (fakeRaft) AppliedIndex() uint64              { return 0 }
func (fakeRaft) Barrier(time.Duration) raft.Future { return nil }

func newLeader(t *testing.T, opts Options) (*Store, *fakeDisk) {
	disk := &fakeDisk{InmemStore: raft.NewInmemStore(), latency: 10 * time.Millisecond}
	s := New(disk, raft.NewInmemStore(), raft.NewInmemSnapshotStore(), opts)
	s.StartParallelWrites(fakeRaft(raft.Leader))
	t.Cleanup(func() { must(t, s.Close()) })
	return s, disk
}

func TestOperationsThatWaitForFsync(t *testing.T) {
	for name, c := range map[string]struct {
		do      func(*Store) error
		fsynced uint64
	}{
		"apply":         {func(s *Store) error { s.BeforeApply(2); return nil }, 2},
		"term change":   {func(s *Store) error { return s.Stable.SetUint64([]byte(termKey), 3) }, 2},
		"configuration": {func(s *Store) error { return s.Log.StoreLog(&raft.Log{Index: 3, Type: raft.LogConfiguration}) }, 3},
		"follower write": {func(s *Store) error {
			s.StartParallelWrites(fakeRaft(raft.Follower))
			return s.Log.StoreLogs(entries(3, 3, 3))
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, disk := newLeader(t, Options{})
				write(t, s, 2, 1, 2)
				must(t, s.Log.GetLog(2, new(raft.Log))) // replication does not wait
				if got := s.LimitCommit(2); got != 0 {
					t.Errorf("LimitCommit(2) = %d before the fsync, want 0", got)
				}
				must(t, c.do(s))
				if got, _ := disk.LastIndex(); got != c.fsynced {
					t.Errorf("fsynced up to entry %d, want %d", got, c.fsynced)
				}
			})
		})
	}
}

func TestLastIndexReturnsOnBusyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newLeader(t, Options{})
		write(t, s, 2, 1, 10)
		var last atomic.Uint64
		go func() {
			index, _ := s.Log.LastIndex()
			last.Store(index)
		}()
		for i := uint64(11); i < 100; i++ {
			write(t, s, 2, i, i)
			time.Sleep(time.Millisecond) // shorter than an fsync, so entries are always pending
		}
		if got := last.Load(); got < 10 {
			t.Errorf("LastIndex = %d, want at least 10", got)
		}
	})
}
