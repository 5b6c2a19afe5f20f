package storage

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOpenRefusesUnsuitableDirectory(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for want, identity := range map[string]string{
		"has format 9, but this version reads only format 1": `{"format": 9, "id": "a"}`,
		"was removed":                     `{"format": 1, "id": "a", "removed": true}`,
		"same version as the other nodes": `{"format": 1, "id": "a", "diverged": true}`,
		"read identity":                   `{"format"`,
	} {
		dir := crashCopy(t, s)
		must(t, os.WriteFile(filepath.Join(dir, identityFile), []byte(identity), 0o600))
		wantRefusal(t, Options{Dir: dir}, want)
	}
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "notes.txt"), nil, 0o600))
	wantRefusal(t, Options{Dir: dir}, `contains "notes.txt"`)
}

func TestOpenAcceptsWhatComesWithANewVolume(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"lost+found", ".snapshot", ".zfs"} {
		must(t, os.Mkdir(filepath.Join(dir, name), 0o500))
	}
	open(t, dir)
}

func TestOnlyOneConcurrentOpenSucceeds(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new")
	opened := make(chan *Store, 8)
	var wg sync.WaitGroup
	for range cap(opened) {
		wg.Go(func() {
			if s, err := Open(Options{Dir: dir, SegmentBytes: testSegmentBytes}); err == nil {
				opened <- s
			} else if !errors.Is(err, errLocked) || errors.Is(err, ErrDamaged) {
				t.Errorf("got %v, want %v", err, errLocked)
			}
		})
	}
	wg.Wait()
	if len(opened) != 1 {
		t.Fatalf("%d calls succeeded, want 1", len(opened))
	}
	s := <-opened
	must(t, s.Close())
	if got, want := open(t, dir).Identity.Get(), s.Identity.Get(); got != want {
		t.Errorf("identity on disk is %+v, want %+v", got, want)
	}
}

func TestOpenUndoesInterruptedBootstrap(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for term, want := range map[uint64]bool{1: false, 2: true} {
		must(t, s.Stable.SetUint64([]byte(termKey), term))
		if got, err := open(t, crashCopy(t, s)).HasState(); got != want || err != nil {
			t.Errorf("term %d: HasState = %v, %v, want %v", term, got, err, want)
		}
	}
}

func TestCrashAtEachStepOfSnapshotInstall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		index, term uint64
		kept        []*raft.Log
	}{
		"ahead of the log":   {100, 3, nil},
		"conflicting":        {15, 3, nil},
		"older than applied": {5, 2, entries(2, 1, 20)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			write(t, s, 2, 1, 20)
			s.BeforeApply(10)
			sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, c.index, c.term, raft.Configuration{}, 1, nil)
			must(t, err)
			dir := crashCopy(t, s)
			wantLog(t, open(t, dir), entries(2, 1, 20))
			if left, err := os.ReadDir(filepath.Join(dir, snapshotsDir)); len(left) > 0 || err != nil {
				t.Errorf("partial snapshot was not removed: %v, %v", left, err)
			}
			must(t, sink.Close())
			wantLog(t, open(t, crashCopy(t, s)), c.kept)
			must(t, s.Log.DeleteRange(1, 20))
			s = open(t, crashCopy(t, s))
			write(t, s, 3, c.index+1, c.index+2)
			wantLog(t, open(t, crashCopy(t, s)), entries(3, c.index+1, c.index+2))
		})
	}
}
