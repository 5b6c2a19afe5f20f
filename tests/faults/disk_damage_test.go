package faults

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// logDamages are ways to damage a segment, given the offset of a page in the middle of its entries.
func logDamages() map[string]func(f *os.File, middle int64) error {
	fill := func(f *os.File, offset int64, size int, b byte) error {
		_, err := f.WriteAt(bytes.Repeat([]byte{b}, size), offset)
		return err
	}
	return map[string]func(*os.File, int64) error{
		"zeroed page":        func(f *os.File, middle int64) error { return fill(f, middle, 4096, 0) },
		"zeroed first page":  func(f *os.File, _ int64) error { return fill(f, 0, 4096, 0) },
		"overwritten sector": func(f *os.File, middle int64) error { return fill(f, middle, 512, 0xa5) },
		"truncated":          (*os.File).Truncate,
		"missing":            func(f *os.File, _ int64) error { return os.Remove(f.Name()) },
	}
}

func damageLog(t *testing.T, dataDir string, damage func(*os.File, int64) error) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dataDir, "wal", "*.wal"))
	if len(segments) == 0 {
		t.Fatalf("no log segments: %v", err)
	}
	f, err := os.OpenFile(segments[len(segments)-1], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	head := make([]byte, 1<<20)
	_, err = io.ReadFull(f, head)
	middle := len(bytes.TrimRight(head, "\x00")) / 2 &^ 4095
	if err := errors.Join(err, damage(f, int64(middle)), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func takeAllPermits(c *resptest.Client) {
	c.Want("OK", "SEM.CREATE", "pool", 200)
	for i := range 200 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("holder-", i), "LEASE", 600_000)
	}
}

func TestSingleNodeRefusesDamagedLog(t *testing.T) {
	for name, damage := range logDamages() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := testserver.Start(t)
			takeAllPermits(n.Dial())
			n.Kill()
			damageLog(t, n.DataDir, damage)
			for range 2 {
				n.Launch()
				n.AwaitFailure("is damaged", "semctl restore")
			}
		})
	}
}

// The damaged member's vote would elect a node that has none of the grants.
func TestMemberWithDamagedLogDoesNotVote(t *testing.T) {
	for name, damage := range logDamages() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testserver.StartCluster(t, 3)
			leader, followers := cluster.Leader(), cluster.Followers()
			damaged, outdated := followers[0], followers[1]
			outdated.Kill()
			takeAllPermits(leader.Dial())
			damaged.Kill()
			leader.Kill()
			damageLog(t, damaged.DataDir, damage)

			outdated.Launch()
			for range 2 {
				damaged.Launch()
				damaged.AwaitFailure("is damaged", "start on an empty directory to rejoin")
			}

			leader.Start()
			damaged.Wipe()
			damaged.Start()
			if err := damaged.Dial().CheckUsage("pool", 200, 0, 0); err != nil {
				t.Error(err)
			}
		})
	}
}
