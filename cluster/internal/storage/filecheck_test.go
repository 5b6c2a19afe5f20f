package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// storeWithTwoSegments returns a store with the entries 1 to 300.
func storeWithTwoSegments(t *testing.T, opts Options) *Store {
	t.Helper()
	s := openWith(t, opts)
	must(t, s.Stable.SetUint64([]byte(termKey), 9))
	write(t, s, 2, 1, 300)
	return s
}

func TestLostFilesCountAsFailedDisk(t *testing.T) {
	remove := func(pattern string, n int) func(*testing.T, string) {
		return func(t *testing.T, dir string) { must(t, os.RemoveAll(find(t, dir, pattern, n))) }
	}
	for name, test := range map[string]struct {
		lose func(t *testing.T, dir string)
		want string
	}{
		"deleted directory":    {func(t *testing.T, dir string) { must(t, os.RemoveAll(dir)) }, "deleted or moved"},
		"deleted identity":     {remove(identityFile, 0), "node.json was deleted"},
		"deleted stable store": {remove(stableFile, 0), "raft.db was deleted"},
		"deleted segment list": {remove("wal/*.db", 0), "wal-meta.db was deleted"},
		"deleted old segment":  {remove("wal/*.wal", 0), ".wal was deleted"},
		"deleted last segment": {remove("wal/*.wal", 1), ".wal was deleted"},
		"truncated segment":    {func(t *testing.T, dir string) { must(t, os.Truncate(segmentPath(t, dir, 1), 0)) }, "truncated"},
		"replaced directory": {func(t *testing.T, dir string) {
			must(t, os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		}, "raft.db was replaced"},
		"replaced segment": {func(t *testing.T, dir string) {
			path := segmentPath(t, dir, 1)
			must(t, WriteFileAtomic(path, readFile(t, path)))
		}, ".wal was replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fatal := make(chan error, 100)
				dir := filepath.Join(t.TempDir(), "data")
				s := storeWithTwoSegments(t, Options{Dir: dir, Fatal: func(err error) { fatal <- err }})

				test.lose(t, dir)
				time.Sleep(time.Second)

				if err := s.Health(); err == nil || !strings.Contains(err.Error(), test.want) {
					t.Errorf("Health = %v, want %q", err, test.want)
				}
				if err := s.Log.StoreLogs(entries(2, 301, 301)); !errors.Is(err, ErrNotWritten) {
					t.Errorf("got %v, want ErrNotWritten", err)
				}
				if len(fatal) > 0 {
					t.Errorf("got the fatal error %v at once", <-fatal)
				}
				time.Sleep(maxFailure)
				if len(fatal) == 0 {
					t.Error("the failure has lasted, but is not fatal")
				}
			})
		})
	}
}

func TestStoreRecoversWhenDirectoryIsMovedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		s := storeWithTwoSegments(t, Options{Dir: dir})
		must(t, os.Rename(dir, dir+".away"))

		// A snapshot would create the directory again, which would be in the way.
		if _, err := s.Snapshots.Create(raft.SnapshotVersionMax, 300, 2, raft.Configuration{}, 1, nil); err == nil {
			t.Error("a snapshot was started")
		}
		time.Sleep(time.Second)
		if s.Health() == nil {
			t.Error("Health reports no problem")
		}

		must(t, os.Rename(dir+".away", dir))
		time.Sleep(time.Second)
		must(t, s.Health())
		write(t, s, 2, 301, 302)
		wantUsable(t, crashCopy(t, s), entries(2, 1, 302))
	})
}

func TestFileCheckFollowsLinksAndRelativePaths(t *testing.T) {
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "work", "volume"), 0o700))
	t.Chdir(filepath.Join(root, "work"))
	must(t, os.Symlink("volume", "data"))
	s := storeWithTwoSegments(t, Options{Dir: "data"})
	must(t, s.check.check())

	// After each of these changes, the path still leads to the same files.
	must(t, os.Rename(filepath.Join(root, "work"), filepath.Join(root, "renamed")), s.check.check())
	must(t, os.Rename("volume", "other"), os.Remove("data"), os.Symlink("other", "data"), s.check.check())
}

func TestFileCheckIgnoresTheStoresOwnChanges(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	done := make(chan struct{})
	var checker sync.WaitGroup
	defer checker.Wait()
	defer close(done)
	checker.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			if err := s.check.check(); err != nil {
				t.Error(err)
				return
			}
		}
	})

	for first := uint64(1); first < 3000; first += 300 {
		must(t, s.Log.StoreLogs(entries(2, first, first+279)))     // fills a segment
		must(t, s.Log.StoreLogs(entries(2, first+280, first+309))) // goes into the next
		must(t, s.Log.DeleteRange(first+300, first+309))
		must(t, s.Log.DeleteRange(0, first+290))
		must(t, s.Identity.Set(func(id *Identity) { id.CopiedAt = first }))
	}
	must(t, s.Log.DeleteRange(0, 3000))
}

func TestDeletedSnapshotIsNoticedAfterRestart(t *testing.T) {
	t.Parallel()
	s := storeWithTwoSegments(t, Options{Dir: t.TempDir()})
	takeSnapshot(t, s, 300, 2)
	s = open(t, crashCopy(t, s))
	if s.SnapshotMissing() {
		t.Error("an intact snapshot counts as missing")
	}

	must(t, os.RemoveAll(find(t, s.dir, "snapshots/*", 0)))
	testutil.Until(t, "the snapshot is missed", s.SnapshotMissing)
	must(t, s.check.check())
}
