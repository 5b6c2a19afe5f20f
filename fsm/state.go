package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/internal/heap"
	"github.com/semserver/semserver/semaphore"
)

// State holds all semaphores. It is not safe for concurrent use.
type State struct {
	// Replicated, and written to snapshots.

	storedState
	// version selects the rules; see NewestVersion.
	// Invariant: it never decreases.
	version int
	records btree.Map[uint64, *record] // by ID
	absent  absentees
	restore *pendingRestore // nil unless a restore is in progress

	// Derived from the records.

	// byName finds a semaphore by its key.
	// Invariant: it has one item for each record.
	byName shrinkingMap[string, *semState]
	// due orders the semaphores by their next deadline. See schedule.
	// Invariant: it has exactly the semaphores that have a deadline.
	due heap.Heap[*semState]
	// Invariant: queues has exactly the semaphores with waiters, by ID.
	queues btree.Map[uint64, *semState]

	// Local to this replica.

	// epoch is the number of snapshots taken, and implements copy-on-write. Each record, grant and waiter notes the
	// epoch in which it was created. One from an earlier epoch may be part of a snapshot.
	// Invariant: only objects of the current epoch are modified. The others are copied first.
	// Invariant: the state of a restore has the same epoch, because its objects move here when the restore is complete.
	epoch uint32
	// workLimits is defaultWorkLimits, unless a test lowers them.
	workLimits workLimits

	// Valid only during Apply.

	wall        int64                     // the entry's wall clock, in Unix microseconds
	steps       int                       // what is left of the current work limit; a costly step can make it negative
	wanted      func(process uint64) bool // the argument of Apply
	result      Result                    // what Apply will return; only the array of Tallies outlasts the call
	limits      semaphore.Limits          // the limits that the current batch carries
	wantReplies bool                      // whether the caller of Apply wants the replies to the current batch
	ticket      semaphore.Ticket          // identifies the current request
	chain       groupChain                // Invariant: it is zero between batches, because no snapshot has it.
}

// New returns an empty state with the clock at 0.
func New() *State {
	return &State{
		version:    OldestVersion,
		workLimits: defaultWorkLimits(),
	}
}

// Version returns the highest version of any entry applied so far, or OldestVersion.
func (s *State) Version() int { return s.version }

// Now returns the cluster's clock as of the last entry.
func (s *State) Now() Time { return s.onClusterClock(s.now) }

// onClusterClock converts a time of the state. See storedState.clockOffset.
func (s *State) onClusterClock(t Time) Time { return Time(addSaturating(int64(t), s.clockOffset)) }

// NextDeadline returns the earliest deadline, if there is one. The leader should propose an entry at that time, because
// only an entry advances the clock. A deadline at or before Now means that there is a backlog.
func (s *State) NextDeadline() (Time, bool) {
	if len(s.losses) > 0 {
		return s.Now(), true
	}

	next := never
	if len(s.due) > 0 {
		next = s.due[0].next
	}
	if s.restore != nil {
		next = min(next, s.restore.deadline)
	}
	if next == never {
		return 0, false
	}
	return s.onClusterClock(next), true
}

// HasOverdueDeadline reports whether the backlog includes a deadline of a semaphore, such as the end of a wait.
func (s *State) HasOverdueDeadline() bool { return len(s.due) > 0 && s.due[0].next <= s.now }

// Stats returns the totals in constant time.
func (s *State) Stats() Stats { return s.stats }

// mutable returns the record of sem for modification. It first copies a record that a snapshot may share.
func (s *State) mutable(sem *semState) *record {
	if sem.rec.epoch != s.epoch {
		sem.rec = sem.rec.clone(s.epoch)
		s.records.Set(sem.rec.id, sem.rec)
	}
	return sem.rec
}

// add creates a semaphore.
func (s *State) add(name string, capacity int64, settings semaphore.Settings) *semState {
	s.lastID++
	stored := storedSemaphore{
		id:          s.lastID,
		name:        strings.Clone(name),
		capacity:    capacity,
		unusedSince: s.now,
		revision:    s.nextRevision(),
	}
	sem := s.insert(stored)
	s.setSettings(sem, settings)
	s.schedule(sem)
	return sem
}

// insert adds a semaphore that has no settings, grants or waiters yet.
func (s *State) insert(stored storedSemaphore) *semState {
	rec := &record{storedSemaphore: stored, epoch: s.epoch}
	sem := &semState{rec: rec, next: never}
	s.byName.set(rec.name, sem)
	s.records.Set(rec.id, rec)
	s.stats.Semaphores++
	s.countOwnMemory(sem, sizeOfSemaphore(rec.name))
	return sem
}

// remove deletes a semaphore with its grants and waiters, in constant time. The caller must notify the waiters.
func (s *State) remove(sem *semState) {
	s.due.Remove(sem)
	if sem.waiters != nil {
		s.queues.Delete(sem.rec.id)
		s.stats.Waiters -= int64(sem.waiters.len())
		s.stats.Disconnected -= int64(sem.waiters.disconnected)
	}
	s.absent.byKey.delete(sem.rec.name) // its absentees become orphans

	s.byName.delete(sem.rec.name)
	s.records.Delete(sem.rec.id)
	s.stats.Semaphores--
	s.stats.Holders -= int64(sem.grants.len())
	s.stats.InUse -= sem.inUse
	s.stats.Quarantined -= sem.quarantined
	s.stats.Memory -= sem.memory
	s.stats.SemaphoreMemory -= sem.ownSize()
	s.setExpiring(sem, false)
}

// setExpiring sets sem.expiring, and updates Stats.Expiring to match.
func (s *State) setExpiring(sem *semState, expiring bool) {
	if sem.expiring {
		s.stats.Expiring--
	}
	sem.expiring = expiring
	if sem.expiring {
		s.stats.Expiring++
	}
}

// schedule updates sem in the deadline heap. Call it after any change that can move a deadline of sem.
func (s *State) schedule(sem *semState) {
	s.setExpiring(sem, sem.hasExpiringGrant())

	previous := sem.next
	sem.next = sem.dueAt()
	switch {
	case sem.next == previous:
	case sem.next == never:
		s.due.Remove(sem)
	case previous == never:
		s.due.Push(sem)
	default:
		s.due.Fix(sem)
	}
}
