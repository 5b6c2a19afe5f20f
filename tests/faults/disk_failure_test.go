package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// The failed fsync ends the leadership, and the next election cannot write its term.
func TestStableStoreErrorExitsWithoutStackTrace(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	n.BreakDisk()
	n.Dial().MustSend("SEM.CREATE", "pool", 1)
	n.AwaitFailure("cannot write to disk", "cannot write CurrentTerm to raft.db")
}

func TestOnlyNodeGrantsNothingWhileItsDirectoryIsAway(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	c := n.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1)
	away := filepath.Join(t.TempDir(), "away")

	noError(t, os.Rename(n.DataDir, away))
	awaitNotReady(c, "deleted or moved")
	if reply := fmt.Sprint(c.Do("SEM.ACQUIRE", "pool")); !strings.Contains(reply, "CLUSTERDOWN") {
		t.Errorf("got %s, want CLUSTERDOWN", reply)
	}

	noError(t, os.Rename(away, n.DataDir))
	awaitReady(c)
	c.Acquire("pool")
}

func TestClusterGoesOnWhenTheLeadersDirectoryIsDeleted(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	lead := cluster.Leader()
	c := cluster.Without(lead)[0].Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1)

	noError(t, os.RemoveAll(lead.DataDir))
	awaitNotReady(lead.Dial(), "deleted or moved")
	testutil.Until(t, "the others grant the permit", func() bool {
		reply, _ := c.Do("SEM.ACQUIRE", "pool", "HOLDER", "a")
		_, granted := reply.([]any)
		return granted
	})
	lead.Kill() // it would exit by itself, with an error
}

// A file survives a power cut only if every directory on its path has been fsynced.
func TestDirectoriesAreFsynced(t *testing.T) {
	t.Parallel()
	n := testserver.Config{DiskFaults: true}.New(t)
	root := n.DataDir
	n.DataDir = filepath.Join(root, "new", "data")
	wantFsynced := func(when string, patterns ...string) {
		t.Helper()
		fsynced := n.Disk.TakeFsynced()
		for _, pattern := range patterns {
			matches := func(path string) bool {
				matched, _ := filepath.Match(filepath.Join(root, pattern), path)
				return matched
			}
			if !slices.ContainsFunc(fsynced, matches) {
				t.Errorf("%s did not fsync %q, only %q", when, pattern, fsynced)
			}
		}
	}

	n.Start()
	wantFsynced("the first start", ".", "new", "new/data", "new/data/wal")

	n.Dial().MustDo("SEM.NODE", "SNAPSHOT")
	wantFsynced("a snapshot", "new/data/snapshots", "new/data/snapshots/*.tmp", "new/data/snapshots/*.tmp/state.bin")

	// A killed process may have changed any of these without an fsync.
	n.Kill()
	n.Start()
	wantFsynced("a restart", "new/data", "new/data/snapshots", "new/data/wal", "new/data/wal/wal-meta.db", "new/data/wal/*.wal")
}

func TestFailedSnapshotLeavesNoFiles(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	n.BreakDisk()
	if _, err := n.Query("SEM.NODE", "SNAPSHOT"); err == nil {
		t.Error("a snapshot succeeded on a broken disk")
	}
	n.Kill() // the broken disk could fail a graceful shutdown

	left, err := os.ReadDir(filepath.Join(n.DataDir, "snapshots"))
	if err != nil || len(left) > 0 {
		t.Errorf("got %v, %v, want an empty directory", left, err)
	}
}

func TestFollowerCatchesUpAfterDiskFailure(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	lead := cluster.Leader()
	broken, other := cluster.Without(lead)[0], cluster.Without(lead)[1]
	c := other.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1000)
	broken.BreakDisk()
	for i := range 20 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("h", i), "LEASE", 600_000)
	}
	testutil.Until(t, "a write has failed", func() bool {
		return !broken.Running() || strings.Contains(broken.Log(), "failed to append to logs")
	})
	broken.RepairDisk()
	broken.Start() // the node may have exited
	broken.AwaitCatchUp(other)
}
