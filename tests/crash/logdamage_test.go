package crash

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/tests/internal/node"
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

func (c *client) takeAllPermits() {
	c.Want("OK", "SEM.CREATE", "pool", 200)
	for i := range 200 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("holder-", i), "LEASE", 600_000)
	}
}

// wantFailure waits until n exits with status 1, without a stack trace, and checks its log.
func wantFailure(t *testing.T, n *node.Node, messages ...string) {
	t.Helper()
	select {
	case <-n.Exited():
	case <-time.After(time.Minute):
	}
	err := n.Stop()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		t.Fatalf("got %v, want exit status 1:\n%s", err, n.Log())
	}
	wantNoCrash(t, n)
	for _, want := range messages {
		if !strings.Contains(n.Log(), want) {
			t.Errorf("log does not contain %q:\n%s", want, n.Log())
		}
	}
}

func TestSingleNodeRefusesDamagedLog(t *testing.T) {
	for name, damage := range logDamages() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			n := startOn(t, "127.0.0.1:0", dir)
			defer n.Kill()
			dial(t, n).takeAllPermits()
			kill(t, n)
			damageLog(t, dir, damage)
			for range 2 {
				n, err := node.Launch(binary, "127.0.0.1:0", dir)
				if err != nil {
					t.Fatal(err)
				}
				wantFailure(t, n, "is damaged", "--restore")
			}
		})
	}
}

// The damaged member's vote would elect a node that has none of the grants.
func TestMemberWithDamagedLogDoesNotVote(t *testing.T) {
	for name, damage := range logDamages() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startCluster(t)
			leader, followers := s.leader(), s.followers()
			damaged, outdated := followers[0], followers[1]
			s.kill(outdated)
			s.dial(leader).takeAllPermits()
			s.kill(damaged)
			s.kill(leader)
			damageLog(t, s.members[damaged].data, damage)

			s.launch(outdated)
			for range 2 {
				s.launch(damaged)
				wantFailure(t, s.members[damaged].node, "is damaged", "start on an empty directory to rejoin")
			}

			s.start(leader)
			s.wipe(damaged)
			s.start(damaged)
			if err := s.dial(damaged).CheckUsage("pool", 200, 0, 0); err != nil {
				t.Error(err)
			}
		})
	}
}
