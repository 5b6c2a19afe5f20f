package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/semserver/semserver/internal/atomicfile"
)

// ErrDamaged reports that a data directory has lost data that the node may have acknowledged.
var ErrDamaged = errors.New("damaged")

// Exists reports whether a store has been opened in dir.
func Exists(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, stableFile))
	return err == nil
}

// Open locks the data directory, checks its integrity and cleans up after a crash. It leaves the data in
// a damaged directory unchanged and returns ErrDamaged. The caller must call Close.
func Open(opts Options) (_ *Store, err error) {
	if opts.LibraryLogger == nil {
		opts.LibraryLogger = hclog.NewNullLogger()
	}
	s := &Store{dir: opts.Dir, check: fileCheck{dir: opts.Dir}}

	// bbolt panics on corrupt pages and faults on a truncated file. Report both as damage.
	previous := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(previous)
	defer func() {
		if p := recover(); p != nil {
			err = withRepairAdvice(opts.Dir, fmt.Errorf("unreadable database file: %v", p))
		}
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()

	if err := prepareDir(opts); err != nil {
		return nil, err
	}

	// The stable store comes first, because it holds the directory's lock.
	stable, err := openStable(opts.Dir)
	if err != nil {
		return nil, withRepairAdvice(opts.Dir, err)
	}
	s.files = append(s.files, stable)

	s.Identity, err = loadIdentity(opts)
	if err != nil {
		return nil, err
	}
	if err := s.openLog(stable, opts); err != nil {
		return nil, err
	}
	if err := s.checkNotDiverged(opts); err != nil {
		return nil, err
	}
	return s, nil
}

// withRepairAdvice adds advice to an error from reading the directory. Errors that say nothing about the data,
// such as a missing permission, are returned unchanged.
func withRepairAdvice(dir string, err error) error {
	if errors.Is(err, errLocked) {
		return err
	}
	_, isSystemError := errors.AsType[syscall.Errno](err)
	if isSystemError && !errors.Is(err, fs.ErrNotExist) { // a missing file is damage
		return err
	}
	return fmt.Errorf("data directory %s is %w: %w; acknowledged grants may be lost. Move the directory aside. "+
		"If the cluster has other nodes, start on an empty directory to rejoin; otherwise wait until all leases have expired, "+
		"start on an empty directory, and load a backup with semctl restore", dir, ErrDamaged, err)
}

// prepareDir runs the checks that must precede the creation of any file, and creates the directory.
func prepareDir(opts Options) error {
	id, err := ReadIdentity(opts.Dir)
	if err != nil {
		return err
	}
	if id.ID != "" {
		// The stable store is created before the identity, so it must exist.
		if err := requireFile(filepath.Join(opts.Dir, stableFile)); err != nil {
			return withRepairAdvice(opts.Dir, err)
		}
		return nil
	}

	if err := mkdirAll(opts.Dir); err != nil {
		return fmt.Errorf("create data directory (--data-dir): %w", err)
	}
	if free := freeSpace(opts.Dir); free < minInitialBytes {
		return fmt.Errorf("new data directory %s needs at least %d MiB, but only %d MiB are free; "+
			"free some space or choose a larger volume (--data-dir)", opts.Dir, minInitialBytes>>20, free>>20)
	}
	return checkNoForeignFiles(opts.Dir)
}

// checkNoForeignFiles verifies that a directory without an identity is not in use for something else.
func checkNoForeignFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	var foreign string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue // file systems add hidden entries that cannot be removed, such as .snapshot, .zfs or .nfs0001
		}
		switch e.Name() {
		case identityFile:
			return nil // another process has just created it, and holds the lock
		case stableFile, identityFile + tempSuffix, "lost+found":
			// Left by an interrupted first start, or by mkfs.
		default:
			foreign = e.Name()
		}
	}
	if foreign != "" {
		return fmt.Errorf("data directory %s contains %q but no %s; choose an empty directory (--data-dir)", dir, foreign, identityFile)
	}
	return nil
}

// requireFile keeps bbolt from silently initializing a database that is missing or empty.
func requireFile(path string) error {
	stat, err := os.Stat(path)
	if err != nil {
		return err
	}
	if stat.Size() == 0 {
		return fmt.Errorf("%s is empty", path)
	}
	return nil
}

// openLog checks, repairs and opens the log and the snapshots.
func (s *Store) openLog(stable raft.StableStore, opts Options) error {
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(s.dir, retainedSnapshots, opts.LibraryLogger)
	if err != nil {
		return fmt.Errorf("open snapshot store: %w", err)
	}
	s.Snapshots = snapshotStore{SnapshotStore: snapshots, store: s}
	snapshot, err := usableSnapshot(snapshots)
	if err != nil {
		return withRepairAdvice(s.dir, err)
	}
	if snapshot.Index > 0 {
		s.check.snapshot.Store(&snapshot.ID)
	}

	files := &segmentFS{
		dir:          filepath.Join(s.dir, walDir),
		segmentBytes: cmp.Or(opts.SegmentBytes, defaultSegmentBytes),
	}
	s.reserve = files.reserve
	list := &segmentList{files: files, check: &s.check}
	s.segments = list
	s.files = append(s.files, list)

	// Verify first, so that a damaged directory is left as it is.
	scan, err := s.verify(stable, list, snapshot)
	if err != nil {
		return withRepairAdvice(s.dir, err)
	}
	if err := s.fsyncInherited(); err != nil {
		return fmt.Errorf("fsync data directory: %w", err)
	}
	if scan.tail.tornBytes > 0 && opts.Logger != nil {
		opts.Logger.Warn("discarding an incomplete write at the end of the log; this is normal after a power cut",
			"last_index", scan.last, "bytes", scan.tail.tornBytes)
	}

	// Free space before anything needs some.
	if err := errors.Join(files.removeSpare(), removePartialSnapshots(s.dir, "")); err != nil {
		return fmt.Errorf("clean up data directory: %w", err)
	}

	log, err := openWAL(list, scan, []byte(s.Identity.Get().LogSalt), opts.LibraryLogger)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	s.files = append(s.files, log)
	s.start(log, stable, opts)

	if err := s.cleanUp(scan, snapshot); err != nil {
		return fmt.Errorf("clean up data directory: %w", err)
	}

	// If the log has filled the volume, it still needs room for the election that must precede a snapshot.
	files.keepFree = min(minFreeBytes, freeSpace(files.dir)/2)
	return nil
}

// verify loads the lower bound and runs the integrity check.
func (s *Store) verify(stable raft.StableStore, list *segmentList, snapshot raft.SnapshotMeta) (logScan, error) {
	term, err := getUint64(stable, termKey)
	if err != nil {
		return logScan{}, err
	}
	bound, err := getUint64(stable, lowerBoundKey)
	if err != nil {
		return logScan{}, err
	}
	s.bound.saved = bound
	s.bound.raise(bound)

	dir := list.files.dir
	if term == 0 { // Raft has not used the directory yet
		err = os.MkdirAll(dir, 0o700)
	} else {
		err = requireFile(filepath.Join(dir, metadb.FileName))
	}
	if err != nil {
		return logScan{}, err
	}

	state, err := list.Load(dir)
	if err != nil {
		return logScan{}, err
	}
	scan, err := scanLog(dir, state, []byte(s.Identity.Get().LogSalt))
	if err != nil {
		return logScan{}, err
	}
	return scan, scan.checkAgainst(snapshot, term, bound)
}

// fsyncInherited fsyncs what a killed process may have left only in the page cache. That must precede every change
// that relies on it. For example, cleanUp deletes a log because a snapshot covers it, and a power cut must not undo the
// renaming of that snapshot afterwards.
//
// The stable store is fsynced when it opens, and the last segment by repairTail.
func (s *Store) fsyncInherited() error {
	if err := syncFile(filepath.Join(s.dir, walDir, metadb.FileName)); err != nil {
		return err
	}
	for _, dir := range []string{walDir, snapshotsDir, "."} {
		if err := atomicfile.SyncDir(filepath.Join(s.dir, dir)); err != nil {
			return err
		}
	}
	return nil
}

// cleanUp finishes or undoes the operations that a crash has interrupted.
func (s *Store) cleanUp(scan logScan, snapshot raft.SnapshotMeta) error {
	if scan.last == 0 && snapshot.Index == 0 {
		if err := s.undoInterruptedBootstrap(); err != nil {
			return err
		}
	}
	return s.finishInterruptedInstall(scan, snapshot)
}
