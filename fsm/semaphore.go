package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// record is what a snapshot holds of a semaphore. It is never changed once a snapshot has seen it:
// State.write copies one of an older epoch first, its trees lazily.
type record struct {
	id          uint64 // in the order of creation
	name        string
	capacity    int64
	settings    settings
	counters    counters
	unusedSince Time   // since when nobody holds or waits; meaningless while somebody does
	lastToken   int64  // the latest token; 0: none yet
	enqueued    uint64 // places in line given out
	epoch       uint32
	implicit    bool // made by an Acquire, and no Create has confirmed it
	grants      btree.Map[int64, *grant]
	queue       *btree.Map[uint64, *waiter] // nil while nobody waits
	quarantine  *btree.BTreeG[quarantined]  // nil while empty
}

// counters count since the semaphore was made. Times are in microseconds.
type counters struct {
	grantsImmediate, grantsWaited, refused, waitTimeouts, waitTotal int64
	releases, renewals, expirations, heldTotal                      int64
}

// quarantined is an expired grant's slots, out of circulation for a while.
type quarantined struct {
	until Time
	token int64
	slots []semaphore.Range
}

func (q quarantined) before(other quarantined) bool {
	if q.until != other.until {
		return q.until < other.until
	}
	return q.token < other.token
}

func (r *record) clone(epoch uint32) *record {
	c := *r
	c.epoch = epoch
	// Copy renews the identity of both sides; the tree that a snapshot reads must not be touched, so
	// it is the copy that is copied.
	c.grants = *c.grants.Copy()
	if r.queue != nil {
		line := *r.queue
		c.queue = line.Copy()
	}
	if r.quarantine != nil {
		quarantine := *r.quarantine
		c.quarantine = quarantine.Copy()
	}
	return &c
}

// sem is one semaphore: its record, and beside it what can be computed from the record.
type sem struct {
	rec         *record
	grants      holderSet[*grant]
	waiters     *waiters // nil while nobody waits
	slots       slots
	inUse       int64
	quarantined int64 // permits
	next        Time  // when something falls due; never: nothing does
	index       int32 // in State.due
}

func (m *sem) before(other *sem) bool {
	if m.next != other.next {
		return m.next < other.next
	}
	return m.rec.id < other.rec.id
}

func (m *sem) heapIndex() *int32 { return &m.index }

// unused says that nobody holds or waits.
func (m *sem) unused() bool { return m.grants.len() == 0 && m.waiters == nil }

// fits says that n permits are free.
func (m *sem) fits(n int64) bool { return n <= m.rec.capacity-m.inUse-m.quarantined }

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

func (m *sem) usage() semaphore.Usage {
	return semaphore.Usage{
		Capacity: m.rec.capacity, InUse: m.inUse, Available: max(0, m.rec.capacity-m.inUse-m.quarantined),
	}
}
