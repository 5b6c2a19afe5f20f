package storage

// Workarounds for hashicorp/raft. cluster/WORKAROUNDS.md lists all of them, with their tests.

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// boundaryLog is a raft.LogStore that also knows the last entry of the snapshot that precedes the log.
//
// The AppendEntries consistency check needs that entry's term (Raft thesis 5.1). But once the log has entries,
// hashicorp/raft looks for the term only in the log, and not in the snapshot. If the leader resent the first entries
// after an installed snapshot, the follower would reject them and receive the snapshot again, endlessly.
type boundaryLog struct {
	raft.LogStore
	snapshots raft.SnapshotStore
}

// GetLog implements raft.LogStore. For the last entry of the snapshot, it returns a placeholder that has only an
// index and a term.
//
// The placeholder must never be replicated, and it is not: before a leader sends an entry, it reads the preceding one
// for its term. That read fails here, so the leader sends the snapshot instead. Raft skips that read for entry 1, so
// GetLog never returns a placeholder for entry 1.
func (l boundaryLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	notFound := err

	first, err := l.FirstIndex()
	precedesLog := err == nil && index+1 == first
	if !precedesLog || index == 1 {
		return notFound
	}

	snapshots, err := l.snapshots.List()
	if err != nil {
		return fmt.Errorf("find the snapshot before entry %d: %w", first, err)
	}
	for _, s := range snapshots {
		if s.Index == index {
			*entry = raft.Log{Index: s.Index, Term: s.Term}
			return nil
		}
	}
	return notFound
}

// staleLog describes a log that Raft has deleted because it conflicted with an installed snapshot.
//
// hashicorp/raft 1.7.3 still remembers the last index of that log. If that index is not below the snapshot's, it looks
// up the deleted entries to compare them with the leader's, and rejects every request when it does not find them. So
// logStore answers with placeholders that conflict with any entry. Raft then replaces them, which corrects its last index.
//
// The placeholders are never replicated. The log that Raft believes in lacks a committed entry, so the node cannot win
// an election. They are never applied either, because a follower commits only entries that match the leader's (see
// transport.WithSafeCommit). If the log is deleted before Raft starts, Raft has the right last index and needs none.
type staleLog struct {
	snapshot raft.SnapshotMeta
	last     uint64 // index of the last deleted entry
}

// placeholder returns what stands for a deleted entry.
func (s *staleLog) placeholder(index uint64) raft.Log {
	// The leader's next request follows the snapshot, and must pass the consistency check. If the log ended at the
	// snapshot, Raft takes the term from its memory instead; transport.RaftTransport handles that case.
	if index == s.snapshot.Index && index < s.last {
		return raft.Log{Index: index, Term: s.snapshot.Term}
	}
	return raft.Log{Index: index, Term: 0} // no real entry has this term
}

// fatalOnError stops a node that fails to replace the end of its log. hashicorp/raft would keep a wrong last
// index in memory, and reject the leader's entries until the next restart.
func (l *logStore) fatalOnError(err error) error {
	if err != nil && l.fatal != nil {
		l.fatal(fmt.Errorf("cannot replace the end of the log: %w; check the disk and restart the node", err))
	}
	return err
}

// finishInterruptedInstall deletes a log that ends before the snapshot or conflicts with it (Raft paper, figure 13,
// step 7). Raft installs a snapshot first and deletes the log afterwards, so a crash can leave such a log behind.
func (s *Store) finishInterruptedInstall(scan logScan, snapshot raft.SnapshotMeta) error {
	if scan.last == 0 || scan.first > snapshot.Index {
		return nil // no entry is covered by the snapshot
	}

	if scan.last >= snapshot.Index {
		var entry raft.Log
		if err := s.Log.GetLog(snapshot.Index, &entry); err != nil {
			return err
		}
		if entry.Term == snapshot.Term {
			return nil
		}
	}
	return s.Log.DeleteRange(scan.first, scan.last)
}

// undoInterruptedBootstrap resets the term of a directory that has neither entries nor a snapshot. Bootstrap
// writes term 1 before anything else. After a crash at that point, the term alone would make the directory
// look as if it had state. Resetting term 1 cannot lose a vote, because the first election has term 2.
func (s *Store) undoInterruptedBootstrap() error {
	term, err := getUint64(s.Stable, termKey)
	if err != nil || term != 1 {
		return err
	}
	return s.Stable.SetUint64([]byte(termKey), 0)
}
