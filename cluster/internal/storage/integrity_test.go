package storage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// Nothing is applied in this test, so the lower bound does not help.
func TestOpenRefusesDamagedSegment(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 300)
	sector := bytes.Repeat([]byte{0xa5}, 512)
	for name, damage := range map[string]func(t *testing.T, path string){
		"zeroed page":        func(t *testing.T, path string) { overwrite(t, path, 5*pageSize, make([]byte, pageSize)) },
		"zeroed first page":  func(t *testing.T, path string) { overwrite(t, path, 0, make([]byte, pageSize)) },
		"overwritten sector": func(t *testing.T, path string) { overwrite(t, path, 5*pageSize, sector) },
		"changed byte":       func(t *testing.T, path string) { overwrite(t, path, 500, sector[:1]) },
		"huge frame length":  func(t *testing.T, path string) { overwrite(t, path, fileHeaderLen+4, sector[:4]) },
		"truncated":          func(t *testing.T, path string) { must(t, os.Truncate(path, 5*pageSize)) },
		"empty":              func(t *testing.T, path string) { must(t, os.Truncate(path, 0)) },
		"missing":            func(t *testing.T, path string) { must(t, os.Remove(path)) },
	} {
		for n, kind := range []string{"sealed", "tail"} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				dir := crashCopy(t, s)
				damage(t, segmentPath(t, dir, n))
				wantRefusal(t, Options{Dir: dir}, "is damaged: log segment")
			})
		}
	}
	t.Run("sealed/index", func(t *testing.T) {
		dir := crashCopy(t, s)
		overwrite(t, segmentPath(t, dir, 0), len(usedBytes(t, dir, 0))-100, sector[:8])
		wantRefusal(t, Options{Dir: dir}, "is damaged: log segment")
	})
	wantLog(t, open(t, crashCopy(t, s)), entries(2, 1, 300))
}

func TestOpenRefusesLostFiles(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	oldStable := readFile(t, filepath.Join(s.dir, stableFile))
	must(t, s.Stable.SetUint64([]byte(termKey), 2))
	write(t, s, 2, 1, 20)
	takeSnapshot(t, s, 10, 2)
	must(t, s.Log.DeleteRange(1, 5))
	replace := func(data []byte) func(string) error {
		return func(path string) error { return os.WriteFile(path, data, 0o600) }
	}
	for _, c := range []struct {
		pattern string
		damage  func(path string) error
	}{
		{"wal", os.RemoveAll},
		{"wal/*.wal", replace(make([]byte, allocatedSize(testSegmentBytes)))},
		{"wal/wal-meta.db", os.Remove},
		{"wal/wal-meta.db", replace(nil)},
		{"wal/wal-meta.db", func(path string) error { // makes raft-wal panic
			return replace(bytes.ReplaceAll(readFile(t, path), []byte("wal-meta"), []byte("wal-xxxx")))(path)
		}},
		{"raft.db", os.Remove},
		{"raft.db", replace(nil)},
		{"raft.db", replace(make([]byte, 8*pageSize))},
		{"raft.db", replace(oldStable)},
		{"snapshots", os.RemoveAll},
		{"snapshots/*/state.bin", replace([]byte("other"))},
	} {
		t.Run(c.pattern, func(t *testing.T) {
			dir := crashCopy(t, s)
			must(t, c.damage(find(t, dir, c.pattern, 0)))
			wantRefusal(t, Options{Dir: dir}, "is damaged")
		})
	}
}

func TestOpenRefusesOutdatedSegmentList(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 10)
	list := filepath.Join(s.dir, walDir, "wal-meta.db")
	before := readFile(t, list)
	must(t, s.Log.DeleteRange(6, 10))
	write(t, s, 3, 6, 8)
	must(t, s.Close(), os.WriteFile(list, before, 0o600))
	wantRefusal(t, Options{Dir: s.dir}, "missing from the segment list")
}

// Raft falls back to an older snapshot, which is only correct if the log covers the difference.
func TestCorruptNewestSnapshot(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 20)
	takeSnapshot(t, s, 10, 2)
	takeSnapshot(t, s, 20, 2)
	overwrite(t, find(t, s.dir, "snapshots/*/state.bin", 1), 0, []byte("x"))
	wantLog(t, open(t, crashCopy(t, s)), entries(2, 1, 20))
	must(t, s.Log.DeleteRange(1, 20))
	wantRefusal(t, Options{Dir: crashCopy(t, s)}, "had applied entry 20")
}

func TestOpenAcceptsEveryTornWrite(t *testing.T) {
	t.Parallel()
	for _, fsynced := range []uint64{0, 5} {
		for _, oldWrites := range []bool{false, true} {
			t.Run(fmt.Sprintf("fsynced=%d/oldWrites=%v", fsynced, oldWrites), func(t *testing.T) {
				t.Parallel()
				s := newStore(t)
				write(t, s, 2, 1, fsynced)
				s.BeforeApply(fsynced)
				start := len(usedBytes(t, s.dir, 0))
				segmentAfter := func(term, count uint64) []byte {
					other := open(t, crashCopy(t, s))
					must(t, other.Log.StoreLogs(entries(term, fsynced+1, fsynced+count)))
					return usedBytes(t, other.dir, 0)
				}
				before := readFile(t, segmentPath(t, s.dir, 0))
				if oldWrites {
					// Shift the longer write so that its frames line up after the new commit frame.
					copy(before[start+frameHeaderLen:], segmentAfter(3, 30)[start:])
					clear(before[start : start+512])
				}
				after := segmentAfter(4, 14)
				firstPage := start / pageSize
				pages := (len(after)-1)/pageSize - firstPage + 1
				for lost := range 1 << pages {
					disk := slices.Clone(before)
					for p := range pages {
						if offset := (firstPage + p) * pageSize; lost&(1<<p) == 0 {
							copy(disk[offset:offset+pageSize], after[offset:])
						}
					}
					dir := crashCopy(t, s)
					overwrite(t, segmentPath(t, dir, 0), 0, disk)
					want := entries(2, 1, fsynced)
					if lost == 0 {
						want = append(want, entries(4, fsynced+1, fsynced+14)...)
					}
					wantUsable(t, dir, want)
				}
			})
		}
	}
}

// raft-wal skips the checksum of a batch that is followed by an entry frame.
func TestTornBatchBeforeOldEntryIsDiscarded(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 2)
	must(t, s.Log.StoreLog(&raft.Log{Index: 3, Term: 2, Data: bytes.Repeat([]byte("x"), 3*pageSize)}), s.Close())
	path, used := segmentPath(t, s.dir, 0), usedBytes(t, s.dir, 0)
	overwrite(t, path, pageSize, make([]byte, pageSize))
	overwrite(t, path, len(used), used[fileHeaderLen:512])
	wantUsable(t, s.dir, entries(2, 1, 2))
}

// wantUsable checks that dir opens with the given log, and that a new entry survives a restart.
func wantUsable(t *testing.T, dir string, want []*raft.Log) {
	t.Helper()
	s := open(t, dir)
	wantLog(t, s, want)
	next := uint64(len(want)) + 1
	write(t, s, 5, next, next)
	must(t, s.Close())
	s = open(t, dir)
	wantLog(t, s, want, entries(5, next, next))
	must(t, s.Close())
}

func TestClientDataCannotImitateBatch(t *testing.T) {
	t.Parallel()
	other := newStore(t)
	write(t, other, 2, 100, 103)
	data := make([]byte, pageSize)
	for range 8 { // complete batches at every alignment
		data = append(append(data, 0), usedBytes(t, other.dir, 0)...)
	}
	s := newStore(t)
	write(t, s, 2, 1, 2)
	start := len(usedBytes(t, s.dir, 0))
	must(t, s.Log.StoreLog(&raft.Log{Index: 3, Term: 2, Data: data}))
	dir := crashCopy(t, s)
	overwrite(t, segmentPath(t, dir, 0), start, make([]byte, pageSize-start))
	wantUsable(t, dir, entries(2, 1, 2))
}

func TestDeletedEntriesAreNotDamage(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 30)
	s.BeforeApply(10)
	must(t, s.Log.DeleteRange(11, 30))
	write(t, s, 3, 11, 12)
	dir := crashCopy(t, s)
	overwrite(t, segmentPath(t, dir, 1), 0, make([]byte, 512))
	wantUsable(t, dir, entries(2, 1, 10))
}

func TestDamagedStableStoreIsAnError(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 5)
	dir := crashCopy(t, s)
	must(t, os.Truncate(filepath.Join(dir, stableFile), 2*pageSize))
	if _, err := Open(Options{Dir: dir}); !errors.Is(err, ErrDamaged) {
		t.Errorf("Open = %v, want %v", err, ErrDamaged)
	}
}

func TestDiscardedTailIsLogged(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	write(t, s, 2, 1, 5)
	for garbage, want := range map[string]bool{"": false, "garbage": true} {
		var log bytes.Buffer
		dir := crashCopy(t, s)
		overwrite(t, segmentPath(t, dir, 0), len(usedBytes(t, dir, 0))+64, []byte(garbage))
		openWith(t, Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if got := strings.Contains(log.String(), "incomplete write"); got != want {
			t.Errorf("with tail %q: got log %q", garbage, &log)
		}
	}
}
