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
	version int // of the rules; see NewestVersion
	storedState
	records btree.Map[uint64, *record] // by ID
	absent  absentees

	// Derived from the records.
	byName map[string]*sem
	due    heap[*sem]              // semaphores with a deadline
	queues btree.Map[uint64, *sem] // semaphores with waiters, by ID

	// Local to this replica.
	epoch      uint32 // number of snapshots taken
	sweepLimit int    // tests lower it

	// Valid only during Apply.
	wall        int64 // Unix microseconds
	swept       int   // counts toward sweepLimit
	wanted      func(process uint64) bool
	events      []Event
	expired     []semaphore.Expiry
	limits      semaphore.Limits // of the current batch
	wantReplies bool             // whether the current batch is wanted
	ticket      semaphore.Ticket // of the current request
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

// mutable returns the record of m for modification. It first copies a record that a snapshot shares.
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
	m := s.insert(&record{storedSemaphore: stored, epoch: s.epoch})
	s.setSettings(m, settings)
	s.schedule(m)
	return m
}

func (s *State) insert(rec *record) *sem {
	m := &sem{rec: rec, next: never, index: notInHeap}
	s.byName[m.rec.name] = m
	s.records.Set(m.rec.id, m.rec)
	s.stats.Semaphores++
	return m
}

// remove deletes a semaphore. The caller has notified its waiters.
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
	_, next := m.nextDeadline()
	if next == m.next {
		return
	}
	known := m.next != never
	switch {
	case next == never:
		s.due.remove(m)
		m.next = next
	case known:
		m.next = next
		s.due.fix(m)
	default:
		m.next = next
		s.due.push(m)
	}
}
