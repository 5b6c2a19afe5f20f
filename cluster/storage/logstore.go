package storage

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// ErrNoSpace reports that entries were rejected before any of them was written or replicated.
var ErrNoSpace = errors.New("no space for the next log segment")

// logStore is the log as Raft sees it.
type logStore struct {
	boundaryLog
	reserve func() error // allocates space for the next write
	bound   *lowerBound
}

// IsMonotonic implements raft.MonotonicLogStore. raft-wal allows no gaps, so Raft must delete the log
// when it installs a snapshot.
func (*logStore) IsMonotonic() bool { return true }

// StoreLog implements raft.LogStore.
func (l *logStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *logStore) StoreLogs(entries []*raft.Log) error {
	if err := l.reserve(); err != nil {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return l.boundaryLog.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore. When Raft installs a snapshot, it deletes the whole log,
// even applied entries that are newer than the snapshot. The lower bound has to move down first.
func (l *logStore) DeleteRange(from, to uint64) error {
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if to >= last && from <= l.bound.index.Load() {
		snapshot, err := latestSnapshot(l.snapshots)
		if err != nil {
			return err
		}
		if err := l.bound.lower(snapshot.Index); err != nil {
			return err
		}
	}
	return l.boundaryLog.DeleteRange(from, to)
}
