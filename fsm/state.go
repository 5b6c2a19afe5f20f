package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// sweepLimit is the number of deadlines and grants after which an entry stops its sweep. It keeps an entry
// within a few milliseconds when many leases expire together. The next entry continues (see State.NextDeadline).
const sweepLimit = 4096

// State holds all semaphores. It is not safe for concurrent use.
type State struct {
	// Replicated, and written to snapshots.

	storedState
	// version selects the rules; see NewestVersion.
	// Invariant: it never decreases.
	version int
	records btree.Map[uint64, *record] // by ID
	absent  absentees

	// Derived from the records.

	// Invariant: byName has one sem for each record. It is never iterated, because map order differs between nodes.
	byName map[string]*sem
	// Invariant: due has exactly the semaphores whose next deadline is not never. See schedule.
	due heap[*sem]
	// Invariant: queues has exactly the semaphores with waiters, by ID.
	queues btree.Map[uint64, *sem]

	// Local to this replica.

	// epoch is the number of snapshots taken.
	// Invariant: no snapshot shares a record, grant or waiter of the current epoch, and all others are immutable.
	epoch uint32
	// sweepLimit is the constant of that name, unless a test lowers it.
	sweepLimit int

	// Valid only during Apply.

	wall        int64                     // the entry's wall clock, in Unix microseconds
	swept       int                       // counts toward sweepLimit
	wanted      func(process uint64) bool // the argument of Apply
	events      []Event                   // for Result.Events
	expired     []semaphore.Expiry        // for Result.Expired
	limits      semaphore.Limits          // the limits that the current batch carries
	wantReplies bool                      // whether the current batch is wanted
	ticket      semaphore.Ticket          // identifies the current request
}

// New returns an empty state with the clock at 0.
func New() *State {
	return &State{
		version:    OldestVersion,
		byName:     make(map[string]*sem),
		absent:     absentees{byKey: make(map[string]*holderSet[*absentee])},
		sweepLimit: sweepLimit,
	}
}

// Version returns the highest version of any entry applied so far, or OldestVersion.
func (s *State) Version() int { return s.version }

// Now returns the cluster's clock as of the last entry.
func (s *State) Now() Time { return s.now }

// NextDeadline returns the earliest deadline, if there is one. The leader should propose an entry at that time. A
// deadline at or before Now means that the sweep is incomplete.
func (s *State) NextDeadline() (Time, bool) {
	if len(s.due) == 0 {
		return 0, false
	}
	return s.due[0].next, true
}

// Stats returns the totals in constant time.
func (s *State) Stats() Stats { return s.stats }

// mutable returns the record of m for modification. It first copies a record that a snapshot may share.
func (s *State) mutable(m *sem) *record {
	if m.rec.epoch != s.epoch {
		m.rec = m.rec.clone(s.epoch)
		s.records.Set(m.rec.id, m.rec)
	}
	return m.rec
}

// add creates a semaphore.
func (s *State) add(name string, capacity int64, settings semaphore.Settings) *sem {
	s.lastID++
	stored := storedSemaphore{id: s.lastID, name: strings.Clone(name), capacity: capacity, unusedSince: s.now}
	m := s.insert(newRecord(stored, s.epoch))
	s.setSettings(m, settings)
	s.schedule(m)
	return m
}

// insert adds a record that has no grants or waiters yet.
func (s *State) insert(rec *record) *sem {
	m := &sem{rec: rec, next: never, index: notInHeap}
	s.byName[rec.name] = m
	s.records.Set(rec.id, rec)
	s.stats.Semaphores++
	return m
}

// remove deletes a semaphore with all that it has. The caller has notified its waiters.
func (s *State) remove(m *sem) {
	if m.index != notInHeap {
		s.due.remove(m)
	}
	if m.waiters != nil {
		s.queues.Delete(m.rec.id)
		s.stats.Waiters -= int64(m.waiters.len())
		s.stats.Disconnected -= int64(m.waiters.disconnected)
	}
	s.trimAbsentees(m, 0)

	delete(s.byName, m.rec.name)
	s.records.Delete(m.rec.id)
	s.stats.Semaphores--
	s.stats.Holders -= int64(m.grants.len())
	s.stats.InUse -= m.inUse
	s.stats.Quarantined -= m.quarantined
}

// schedule updates m in the deadline heap. Call it after any change that can move a deadline of m.
func (s *State) schedule(m *sem) {
	previous := m.next
	_, m.next = m.nextDeadline()
	switch {
	case m.next == previous:
	case m.next == never:
		s.due.remove(m)
	case previous == never:
		s.due.push(m)
	default:
		s.due.fix(m)
	}
}
