package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// sweepLimit is the number of deadlines and grants after which an entry stops its sweep. It keeps an entry
// within a few milliseconds when many leases expire together. The next entry continues (see State.Next).
const sweepLimit = 4096

// State is all semaphores. It is used by one goroutine at a time; only a Snapshot may be written
// meanwhile.
type State struct {
	version   int       // of the rules; see NewestVersion
	sessions  []session // sorted by node ID
	now       Time
	lastToken int64  // the latest token, of any semaphore, or a floor set by hand
	lastID    uint64 // semaphores made
	records   btree.Map[uint64, *record]
	epoch     uint32 // of snapshots: a record, grant or waiter of an older one may be read by one
	stats     Stats
	nodes     Nodes

	byName map[string]*sem
	due    heap[*sem]
	queues btree.Map[uint64, *sem] // with a line, by id

	sweepLimit int // tests lower it

	grantSlab []semaphore.Grant // for the next replies

	// Of the entry that is being applied.
	wall    int64
	swept   int // counts toward sweepLimit
	ticket  semaphore.Ticket
	limits  semaphore.Limits
	replies bool // the section's replies are wanted
	wanted  func(process uint64) bool
	events  []Event
}

// Stats are totals over all semaphores. The second part counts since the state began; it is kept in
// snapshots.
type Stats struct {
	Semaphores   int64
	Holders      int64 // grants, those included that have ended and are yet to be processed
	InUse        int64 // permits
	Quarantined  int64 // permits
	Waiters      int64
	Disconnected int64

	Granted  int64 // grants made
	Revoked  int64 // grants undone, because nobody was told of them
	Released int64
	Renewed  int64
	Expired  int64 // leases that ended while held
	Refused  int64 // requests that got no permit, without a wait
	TimedOut int64 // waits that ended without a grant
	Removed  int64 // semaphores removed because nobody used them
}

// New returns a state without semaphores, its clock at 0.
func New() *State {
	return &State{
		version:    OldestVersion,
		byName:     make(map[string]*sem),
		sweepLimit: sweepLimit,
	}
}

// Version returns the highest version of any entry applied so far, or OldestVersion.
func (s *State) Version() int { return s.version }

// Now returns the cluster's clock as of the last entry.
func (s *State) Now() Time { return s.now }

// Next returns when something falls due next. It is not later than Now where an entry left work
// undone: the next tick is to be proposed at once.
func (s *State) Next() (Time, bool) {
	if len(s.due) == 0 {
		return 0, false
	}
	return s.due[0].next, true
}

// Stats returns the totals. It costs nothing.
func (s *State) Stats() Stats { return s.stats }

// mutable returns the record of m, to be changed.
func (s *State) mutable(m *sem) *record {
	if m.rec.epoch != s.epoch {
		m.rec = m.rec.clone(s.epoch)
		s.records.Set(m.rec.id, m.rec)
	}
	return m.rec
}

// add makes a semaphore that nobody uses.
func (s *State) add(name string, capacity int64, set settings) *sem {
	s.lastID++
	rec := &record{
		id: s.lastID, name: strings.Clone(name), capacity: capacity, settings: set,
		unusedSince: s.now, epoch: s.epoch,
	}
	m := s.insert(rec)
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

// remove forgets a semaphore. Nobody waits any more.
func (s *State) remove(m *sem) {
	if m.index != notInHeap {
		s.due.remove(m)
	}
	delete(s.byName, m.rec.name)
	s.records.Delete(m.rec.id)
	s.stats.Semaphores--
	s.stats.Holders -= int64(m.grants.len())
	s.stats.InUse -= m.inUse
	s.stats.Quarantined -= m.quarantined
}

// schedule notes when something of m falls due next. Whoever changed m calls it at the end.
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
