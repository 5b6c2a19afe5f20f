package faults

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// zeroLogPage overwrites a page in the middle of the log's entries. Package storage tests the other kinds of damage.
func zeroLogPage(t *testing.T, dataDir string) {
	t.Helper()
	const pageSize = 4096
	segments, err := filepath.Glob(filepath.Join(dataDir, "wal", "*.wal"))
	if len(segments) == 0 {
		t.Fatalf("no log segments: %v", err)
	}
	segment, err := os.OpenFile(segments[len(segments)-1], os.O_RDWR, 0)
	noError(t, err)
	defer segment.Close()

	// A segment is allocated ahead, so zeros follow its entries.
	head := make([]byte, 1<<20)
	_, err = io.ReadFull(segment, head)
	noError(t, err)
	usedPages := len(bytes.TrimRight(head, "\x00")) / pageSize

	_, err = segment.WriteAt(make([]byte, pageSize), int64(usedPages/2*pageSize))
	noError(t, err)
}

func takeAllPermits(c *resptest.Client) {
	c.Want("OK", "SEM.CREATE", "pool", 200)
	for i := range 200 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("holder-", i), "LEASE", 600_000)
	}
}

func TestSingleNodeRefusesDamagedLog(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	takeAllPermits(n.Dial())
	n.Kill()
	zeroLogPage(t, n.DataDir)

	for range 2 { // the first attempt must not hide the damage from the second
		n.Launch()
		n.AwaitFailure("is damaged", "semctl restore")
	}
}

// The damaged member's vote would elect a node that has none of the grants.
func TestMemberWithDamagedLogDoesNotVote(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	leader, followers := cluster.Leader(), cluster.Followers()
	damaged, outdated := followers[0], followers[1]
	outdated.Kill()
	takeAllPermits(leader.Dial())
	damaged.Kill()
	leader.Kill()
	zeroLogPage(t, damaged.DataDir)

	outdated.Launch()
	for range 2 {
		damaged.Launch()
		damaged.AwaitFailure("is damaged", "start on an empty directory to rejoin")
	}

	leader.Start()
	damaged.Wipe()
	damaged.Start()
	noError(t, damaged.Dial().CheckUsage("pool", 200, 0, 0))
}
