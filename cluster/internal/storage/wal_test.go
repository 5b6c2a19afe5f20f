package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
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

// untrim gives the n-th segment the size that it had before it was closed.
func untrim(t *testing.T, dir string, n int) {
	t.Helper()
	must(t, os.Truncate(segmentPath(t, dir, n), allocatedSize(testSegmentBytes)))
}

func TestClosedSegmentsKeepOnlyTheirBatches(t *testing.T) {
	t.Parallel()
	wantTrimmed := func(dir string) {
		t.Helper()
		for n := range 2 {
			got := len(readFile(t, segmentPath(t, dir, n)))
			if want := len(usedBytes(t, dir, n)); got != want {
				t.Errorf("segment %d has %d bytes, want %d", n, got, want)
			}
		}
	}

	// The first segment fills up, and a truncation closes the second.
	s := newStore(t)
	write(t, s, 2, 1, 300)
	must(t, s.Log.DeleteRange(300, 300))
	wantTrimmed(s.dir)
	wantUsable(t, crashCopy(t, s), entries(2, 1, 299))

	// A crash comes before the files are trimmed.
	dir := crashCopy(t, s)
	untrim(t, dir, 0)
	untrim(t, dir, 1)
	wantUsable(t, dir, entries(2, 1, 299))
	wantTrimmed(dir)

	must(t, os.Truncate(segmentPath(t, dir, 1), pageSize))
	wantRefusal(t, Options{Dir: dir}, "is damaged: log segment")
}

// The crash comes after the write that seals a segment and before the update of the segment list.
func TestCrashWhileSealingSegment(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 10)
	list := filepath.Join(s.dir, walDir, "wal-meta.db")
	before := readFile(t, list)
	must(t, s.Log.StoreLogs(entries(2, 11, 260)), s.Close(), os.WriteFile(list, before, 0o600))
	untrim(t, s.dir, 0)
	wantUsable(t, crashCopy(t, s), entries(2, 1, 260))

	overwrite(t, segmentPath(t, s.dir, 0), len(usedBytes(t, s.dir, 0))-frameHeaderLen, make([]byte, frameHeaderLen))
	wantUsable(t, s.dir, entries(2, 1, 10))
}

// A truncation leaves a segment without an index, so only the segment list knows where it must end.
func TestDamageBeforeTruncation(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 10)
	must(t, s.Log.DeleteRange(10, 10), s.Close())

	used := len(usedBytes(t, s.dir, 0))
	overwrite(t, segmentPath(t, s.dir, 0), used/2, make([]byte, used/2))
	if _, err := Open(Options{Dir: s.dir}); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

func TestWriteIsRejectedIfAllocationFails(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	spare := filepath.Join(s.dir, walDir, spareFile)
	must(t, os.MkdirAll(filepath.Join(spare, "obstacle"), 0o700))
	if err := s.Log.StoreLogs(entries(2, 1, 2)); !errors.Is(err, ErrNotWritten) {
		t.Errorf("got %v, want ErrNotWritten", err)
	}
	if s.Health() == nil {
		t.Error("Health reports no problem")
	}
	wantLog(t, s)
	must(t, os.RemoveAll(spare))
	write(t, s, 2, 1, 2)
}

// Time stands still in the bubble, so the file check cannot reject the writes first.
func TestFailedRotationIsFatal(t *testing.T) { synctest.Test(t, testFailedRotationIsFatal) }

func testFailedRotationIsFatal(t *testing.T) {
	var fatal error
	s := openWith(t, Options{Dir: t.TempDir(), Fatal: func(err error) { fatal = err }})
	must(t, s.Stable.SetUint64([]byte(termKey), 9))
	write(t, s, 2, 1, 2)

	// The directory is away while the segment fills up.
	dir := filepath.Join(s.dir, walDir)
	must(t, os.Rename(dir, dir+".away"), s.Log.StoreLogs(entries(2, 3, 260)))
	if err := s.Log.StoreLogs(entries(2, 261, 261)); err == nil || fatal == nil {
		t.Errorf("got error %v and fatal error %v, want both", err, fatal)
	}

	must(t, os.Rename(dir+".away", dir), s.Close())
	wantUsable(t, s.dir, entries(2, 1, 260))
}

func TestLogGoesOnAfterSpareIsDeleted(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 2)
	must(t, os.Remove(filepath.Join(s.dir, walDir, spareFile)))
	write(t, s, 2, 3, 600)
	wantUsable(t, crashCopy(t, s), entries(2, 1, 600))
}
