package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestTruncationsSurviveRestart(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 1, 1, 50)
	must(t, s.Log.DeleteRange(41, 50))
	write(t, s, 2, 41, 60)

	s = open(t, crashCopy(t, s))
	wantLog(t, s, entries(1, 1, 40), entries(2, 41, 60))
	must(t, s.Log.DeleteRange(30, 60)) // spans two segments
	write(t, s, 3, 30, 35)
	must(t, s.Log.DeleteRange(35, 35))

	s = open(t, crashCopy(t, s))
	wantLog(t, s, entries(1, 1, 29), entries(3, 30, 34))
	write(t, s, 4, 35, 45)
	takeSnapshot(t, s, 20, 1)
	must(t, s.Log.DeleteRange(1, 20))

	wantLog(t, open(t, crashCopy(t, s)), entries(1, 21, 29), entries(3, 30, 34), entries(4, 35, 45))
}

// The crash comes after the write that seals a segment and before the update of the segment list.
func TestCrashWhileSealingSegment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seal func(raft.LogStore) error
		last uint64
	}{
		"full":      {func(l raft.LogStore) error { return l.StoreLogs(entries(2, 11, 260)) }, 260},
		"truncated": {func(l raft.LogStore) error { return l.DeleteRange(6, 10) }, 10},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			write(t, s, 2, 1, 10)
			list := filepath.Join(s.dir, walDir, "wal-meta.db")
			before := readFile(t, list)
			must(t, c.seal(s.Log), s.Close(), os.WriteFile(list, before, 0o600))
			wantUsable(t, crashCopy(t, s), entries(2, 1, c.last))

			overwrite(t, segmentPath(t, s.dir, 0), len(usedBytes(t, s.dir, 0))-frameHeaderLen, make([]byte, frameHeaderLen))
			wantUsable(t, s.dir, entries(2, 1, 10))
		})
	}
}

func TestWriteNeedsSpareSegment(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	spare := filepath.Join(s.dir, walDir, spareFile)
	must(t, os.MkdirAll(filepath.Join(spare, "obstacle"), 0o700))
	if err := s.Log.StoreLogs(entries(2, 1, 2)); !errors.Is(err, ErrNoSpace) {
		t.Errorf("got %v, want ErrNoSpace", err)
	}
	if s.Health() == nil {
		t.Error("Health reports no problem")
	}
	wantLog(t, s)
	must(t, os.RemoveAll(spare))
	write(t, s, 2, 1, 2)
}
