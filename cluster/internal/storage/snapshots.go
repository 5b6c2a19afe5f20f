package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/atomicfile"
)

// Names that raft.FileSnapshotStore uses.
const (
	snapshotsDir  = "snapshots"
	stateFile     = "state.bin"
	partialSuffix = ".tmp"
)

const (
	retainedSnapshots = 2
	// snapshotFsyncBytes is how much of a snapshot is written between fsyncs, like RocksDB's
	// bytes_per_sync. One large fsync at the end would stall the log, which shares the disk.
	snapshotFsyncBytes = 1 << 20
)

// snapshotStore is a raft.FileSnapshotStore that fsyncs incrementally, and tells its Store of each new snapshot.
type snapshotStore struct {
	raft.SnapshotStore
	store *Store
}

// Create implements raft.SnapshotStore.
func (s snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	// Raft would create a missing directory again, and the real one could then not be moved back.
	if err := s.store.check.check(); err != nil {
		return nil, err
	}
	if err := s.store.recordCopy(index, term); err != nil {
		return nil, err
	}

	sink, err := s.SnapshotStore.Create(v, index, term, members, membersIndex, t)
	if err != nil {
		idPrefix := fmt.Sprintf("%d-%d-", term, index) // the rest of the ID is the time
		return nil, errors.Join(err, removePartialSnapshots(s.store.dir, idPrefix))
	}

	// Raft fsyncs the two files of a snapshot, and the parent of their directory. It never fsyncs the directory itself,
	// so on some file systems a power cut might leave that empty. Both files exist by now.
	dir := filepath.Join(s.store.dir, snapshotsDir, sink.ID()+partialSuffix)
	if err := atomicfile.SyncDir(dir); err != nil {
		return nil, errors.Join(err, sink.Cancel(), os.RemoveAll(dir))
	}

	// Raft's sink has no way to fsync, so open its file a second time.
	f, err := os.OpenFile(filepath.Join(dir, stateFile), os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshot for fsyncing: %w", err), sink.Cancel(), os.RemoveAll(dir))
	}
	return &snapshotSink{SnapshotSink: sink, dir: dir, file: f, store: s.store, index: index}, nil
}

// recordCopy sets Identity.CopiedAt if the snapshot that ends with this entry comes from elsewhere. Raft does not say
// so, but a node takes its own snapshots of entries that it has, and receives one only if it lacks the last entry.
func (s *Store) recordCopy(index, term uint64) error {
	var entry raft.Log
	err := s.Log.GetLog(index, &entry)
	if err == nil && entry.Term == term {
		return nil
	}

	// A node that has applied nothing since its last snapshot can take the same one again.
	previous, err := latestSnapshot(s.Snapshots)
	if err != nil {
		return err
	}
	if previous.Index == index {
		return nil
	}
	return s.Identity.Set(func(id *Identity) { id.CopiedAt = index })
}

// snapshotSink is a snapshot that is being written.
//
// It deletes a snapshot that fails. Raft's sink leaves it behind if the disk is full, so each retry would use up the
// space that has been freed since the last one.
type snapshotSink struct {
	raft.SnapshotSink
	dir      string   // has the files until Close renames it
	file     *os.File // second handle to the sink's file, only for fsyncing
	unsynced int      // bytes
	store    *Store
	index    uint64 // of the snapshot's last entry
}

// Write implements raft.SnapshotSink.
func (s *snapshotSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	s.unsynced += n
	if err != nil || s.unsynced < snapshotFsyncBytes {
		return n, err
	}
	s.unsynced = 0
	return n, s.file.Sync()
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if err := s.file.Close(); errors.Is(err, os.ErrClosed) {
		return nil // Raft also closes a sink that the FSM has closed or canceled
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return errors.Join(err, os.RemoveAll(s.dir))
	}

	s.store.check.snapshot.Store(new(s.ID()))
	s.store.bound.raise(s.index)
	s.store.bound.trySave()
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	// After a failed write, Raft does not close its handle. Deleting the file would then free no space.
	_ = s.file.Truncate(0)
	_ = s.file.Close()

	err := s.SnapshotSink.Cancel()
	return errors.Join(err, os.RemoveAll(s.dir))
}

// usableSnapshot returns the snapshot that Raft will start from: the newest with a valid checksum. Its
// index is 0 if there are no snapshots.
func usableSnapshot(store raft.SnapshotStore) (raft.SnapshotMeta, error) {
	newestFirst, err := store.List()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}

	var lastErr error
	for _, meta := range newestFirst {
		_, r, err := store.Open(meta.ID) // verifies the checksum
		if err == nil {
			return *meta, r.Close()
		}
		lastErr = fmt.Errorf("snapshot %s: %w", meta.ID, err)
	}
	return raft.SnapshotMeta{}, lastErr
}

// removePartialSnapshots deletes the unfinished snapshots whose ID starts with idPrefix. Raft only warns about them.
func removePartialSnapshots(dataDir, idPrefix string) error {
	dir := filepath.Join(dataDir, snapshotsDir)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), idPrefix) || !strings.HasSuffix(e.Name(), partialSuffix) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// latestSnapshot returns the newest snapshot without reading its state. Its index is 0 if there is none.
func latestSnapshot(store raft.SnapshotStore) (raft.SnapshotMeta, error) {
	all, err := store.List()
	if isMissing(err) { // the folder was deleted, and the next snapshot creates it again
		return raft.SnapshotMeta{}, nil
	}
	if err != nil || len(all) == 0 {
		return raft.SnapshotMeta{}, err
	}
	return *all[0], nil
}
