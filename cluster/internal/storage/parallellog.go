package storage

// Parallel log write (Raft thesis 10.2.1): the leader fsyncs an entry while it replicates it, which
// halves the median latency. hashicorp/raft fsyncs first and sends afterwards, so parallelLog returns
// from the leader's StoreLogs at once and fsyncs in the background.
//
// Unlike in the thesis, Raft then counts the leader towards the quorum before the fsync, and its commit
// index can run ahead of what a majority has on disk. Four rules make that safe:
//
//  1. A commit is not visible before the leader's fsync. The state machine waits for the fsync
//     (Store.BeforeApply), and the commit index sent to followers stops short of the first pending
//     entry (Store.LimitCommit). Every applied entry is therefore on a majority of disks.
//  2. The term changes only when nothing is pending (stableStore). A leader neither votes for another
//     node nor acknowledges entries in its own term, so it does both only with an fsynced log.
//  3. Only commands are fsynced in the background. Configurations, no-ops and barriers are fsynced
//     synchronously, after all pending entries.
//  4. After a failed fsync, the log rejects new entries and the leader steps down. Pending entries are
//     retried until they are fsynced, because Raft believes that it has them.
//
// A leader that crashes before its fsync restarts without the entry. No client or follower saw the
// entry committed, so the next leader may keep or discard it. A crash after the fsync is plain Raft.
//
// tests/spin/parallellog.pml checks this argument, and shows what goes wrong without each rule. Change it with the rules.
//
// The argument relies on these details of hashicorp/raft 1.7.3. Check them before an upgrade;
// TestReviewedVersions fails on any other version.
//
//   - Only the main goroutine calls StoreLogs and, except for Shutdown, changes the state. So State is
//     Leader in the call from dispatchLogs and never in the call from appendEntries. This requires a
//     transport that ignores SetHeartbeatHandler.
//   - The commit index leaves the leader only through the FSM (processLogs) and through
//     LeaderCommitIndex (setupAppendEntries). The FSM goroutine completes a command's future after
//     applying it. Raft.CommitIndex and Raft.AppliedIndex do run ahead and prove nothing.
//   - requestVote, appendEntries, installSnapshot and electSelf write a new term with
//     StableStore.SetUint64 (setCurrentTerm) before they act in it. requestPreVote does not, but a
//     pre-vote promises nothing.
//   - A snapshot ends at the last entry that the FSM goroutine has processed (runFSM).
//   - A leader steps down when StoreLogs fails (dispatchLogs), and Barrier calls StoreLogs.
//   - Raft does not modify an entry after passing it to StoreLogs.

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const fsyncRetryInterval = 100 * time.Millisecond

// Raft is the part of *raft.Raft that this package uses.
type Raft interface {
	State() raft.RaftState
	AppliedIndex() uint64 // the last entry that was queued for the state machine
	Barrier(timeout time.Duration) raft.Future
}

// parallelLog is a raft.LogStore that fsyncs a leader's commands in the background. Reading a
// pending entry waits for its fsync, so replication relies on a cache above.
type parallelLog struct {
	raft.LogStore

	mu      sync.Mutex
	changed sync.Cond // signaled after each attempt to fsync
	raft    Raft      // nil: all writes are synchronous

	// pending are the entries that were accepted but not fsynced, in order.
	// Invariant: exactly one fsyncLoop runs while there are any, and nothing else appends to LogStore.
	pending   []*raft.Log
	fsyncErr  error  // result of the last attempt to fsync pending
	firstLost uint64 // first entry that stop had to discard, or 0
}

func newParallelLog(disk raft.LogStore) *parallelLog {
	l := &parallelLog{LogStore: disk}
	l.changed.L = &l.mu
	return l
}

func (l *parallelLog) setRaft(r Raft) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.raft = r
}

// stop waits for pending entries. If their fsync fails, it discards them.
func (l *parallelLog) stop() {
	l.setRaft(nil)
	l.drain()
}

// StoreLog implements raft.LogStore.
func (l *parallelLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *parallelLog) StoreLogs(entries []*raft.Log) error {
	queued, err := l.enqueue(entries)
	if err != nil || queued {
		return err
	}
	return l.LogStore.StoreLogs(entries)
}

// enqueue queues a leader's commands. For other entries, it waits until nothing is pending.
func (l *parallelLog) enqueue(entries []*raft.Log) (queued bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	leading := l.raft != nil && l.raft.State() == raft.Leader
	onlyCommands := !slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type != raft.LogCommand })
	if !leading || !onlyCommands { // rule 3
		for len(l.pending) > 0 && l.fsyncErr == nil {
			l.changed.Wait()
		}
		return false, l.fsyncErr
	}
	if l.fsyncErr != nil { // rule 4
		return false, l.fsyncErr
	}

	if len(l.pending) == 0 {
		go l.fsyncLoop(l.raft)
	}
	l.pending = append(l.pending, entries...)
	return true, nil
}

// fsyncLoop writes the pending entries until there are none. It releases the lock while it waits.
func (l *parallelLog) fsyncLoop(r Raft) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.pending) > 0 {
		batch := slices.Clone(l.pending)
		l.mu.Unlock()
		err := l.LogStore.StoreLogs(batch)
		l.mu.Lock()

		l.fsyncErr = err
		l.changed.Broadcast()
		switch {
		case err == nil:
			l.pending = slices.Delete(l.pending, 0, len(batch))
		case l.raft == nil: // stop was called, so give up
			l.firstLost = l.pending[0].Index
			l.pending = nil
		default: // rule 4
			l.mu.Unlock()
			r.Barrier(fsyncRetryInterval) // enqueue rejects the barrier, so a leader steps down
			time.Sleep(fsyncRetryInterval)
			l.mu.Lock()
		}
	}
}

// waitFsynced waits until no entry up to index is pending. It returns false if stop discarded one.
func (l *parallelLog) waitFsynced(index uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.pending) > 0 && l.pending[0].Index <= index {
		l.changed.Wait()
	}
	return l.firstLost == 0 || index < l.firstLost
}

// drain waits for the entries that are pending now. On a busy leader the queue is never empty.
func (l *parallelLog) drain() {
	var last uint64
	l.mu.Lock()
	if n := len(l.pending); n > 0 {
		last = l.pending[n-1].Index
	}
	l.mu.Unlock()
	l.waitFsynced(last)
}

// limitCommit caps a commit index at the last entry that is fsynced (rule 1).
func (l *parallelLog) limitCommit(index uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(l.pending) > 0:
		return min(index, l.pending[0].Index-1)
	case l.firstLost > 0:
		return min(index, l.firstLost-1)
	}
	return index
}

// GetLog implements raft.LogStore.
func (l *parallelLog) GetLog(index uint64, entry *raft.Log) error {
	l.waitFsynced(index)
	return l.LogStore.GetLog(index, entry)
}

// LastIndex implements raft.LogStore.
func (l *parallelLog) LastIndex() (uint64, error) {
	l.drain()
	return l.LogStore.LastIndex()
}

// DeleteRange implements raft.LogStore.
func (l *parallelLog) DeleteRange(from, to uint64) error {
	l.waitFsynced(to)
	return l.LogStore.DeleteRange(from, to)
}
