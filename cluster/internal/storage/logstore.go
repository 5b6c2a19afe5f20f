package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// ErrNotWritten reports that entries were rejected before any of them was written or replicated.
var ErrNotWritten = errors.New("cannot append to the log")

// logStore is the log as Raft sees it.
type logStore struct {
	boundaryLog
	prepare func() error // allocates space for the next write, or says why there can be none
	bound   *lowerBound
	queue   *applyQueue
	fatal   func(error) // see Options.Fatal; may be nil

	truncated atomic.Bool // the end of the log was deleted, and nothing was appended since
	// stale is set while Raft may believe in entries that it has deleted; see staleLog. The next append clears it.
	stale atomic.Pointer[staleLog]
}

// IsMonotonic implements raft.MonotonicLogStore. raft-wal allows no gaps, so Raft must delete the log
// when it installs a snapshot.
func (*logStore) IsMonotonic() bool { return true }

// GetLog implements raft.LogStore.
func (l *logStore) GetLog(index uint64, entry *raft.Log) error {
	err := l.boundaryLog.GetLog(index, entry)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if stale := l.stale.Load(); stale != nil && index <= stale.last {
		*entry = stale.placeholder(index)
		return nil
	}
	return err
}

// StoreLog implements raft.LogStore.
func (l *logStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *logStore) StoreLogs(entries []*raft.Log) error {
	l.stale.Store(nil)
	err := l.append(entries)

	// A follower replaces conflicting entries in two steps: DeleteRange, and then StoreLogs. A failure of either step
	// is fatal; see fatalOnError.
	afterTruncation := l.truncated.Swap(false)
	if afterTruncation {
		return l.fatalOnError(err)
	}
	return err
}

func (l *logStore) append(entries []*raft.Log) error {
	l.queue.waitForRoom()
	if err := l.prepare(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotWritten, err)
	}
	if err := l.boundaryLog.StoreLogs(entries); err != nil {
		return err
	}
	l.queue.add(entries)
	return nil
}

// DeleteRange implements raft.LogStore.
func (l *logStore) DeleteRange(from, to uint64) error {
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if to < last { // compaction after a snapshot
		return l.boundaryLog.DeleteRange(from, to)
	}
	l.truncated.Store(true)
	l.queue.removeFrom(from)
	return l.fatalOnError(l.truncate(from, to))
}

// truncate deletes the end of the log. When Raft installs a snapshot, it deletes the whole log, even applied entries
// that are newer than the snapshot. In that case truncate first moves the lower bound down to the snapshot. Otherwise
// the next start would take the missing entries for damage.
func (l *logStore) truncate(from, to uint64) error {
	snapshot, err := latestSnapshot(l.snapshots)
	if err != nil {
		return err
	}
	if from <= l.bound.index.Load() {
		if err := l.bound.lower(snapshot.Index); err != nil {
			return err
		}
	}

	if from <= snapshot.Index && snapshot.Index <= to {
		l.stale.Store(&staleLog{snapshot: snapshot, last: to})
	}
	return l.boundaryLog.DeleteRange(from, to)
}
