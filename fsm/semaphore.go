package fsm

import (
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

func (m *sem) usage() semaphore.Usage {
	return semaphore.Usage{
		Capacity: m.rec.capacity, InUse: m.inUse, Available: max(0, m.rec.capacity-m.inUse-m.quarantined),
	}
}

// tooLarge says that n permits are more than there will be. Capacity 0 is a pause.
func (m *sem) tooLarge(n int64) bool { return m.rec.capacity > 0 && n > m.rec.capacity }

func tooMany(permits, capacity int64) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeTooMany, "%d permits asked for, and the capacity is %d", permits, capacity)
}

// waiter returns who waits under a holder's id, or nil.
func (m *sem) waiter(holder string) *waiter {
	if m.waiters == nil {
		return nil
	}
	return m.waiters.find(holder)
}

// head returns the first waiter, or nil.
func (m *sem) head() *waiter {
	if m.waiters == nil {
		return nil
	}
	_, w, _ := m.rec.queue.Min()
	return w
}

// queued returns a copy of the queue.
func (m *sem) queued() []*waiter {
	if m.waiters == nil {
		return nil
	}
	return m.rec.queue.Values()
}

// What can fall due of a semaphore. At a tie the earlier one here comes first: permits become free
// before a wait for them ends.
const (
	dueNothing = iota
	dueQuarantine
	dueGrant
	dueWait
	dueRemoval
)

// nextDeadline returns what falls due next of m, and when.
func (m *sem) nextDeadline() (what int, when Time) {
	when = never
	consider := func(kind int, t Time) {
		if t < when {
			what, when = kind, t
		}
	}
	if m.rec.quarantine != nil {
		p, _ := m.rec.quarantine.Min()
		consider(dueQuarantine, p.until)
	}
	if m.grants.len() > 0 {
		consider(dueGrant, m.grants.first().deadline())
	}
	if m.waiters != nil {
		consider(dueWait, m.waiters.first().deadline())
	}
	if m.rec.settings.idle > 0 && m.unused() && m.quarantined == 0 {
		consider(dueRemoval, m.rec.unusedSince.add(m.rec.settings.idle))
	}
	return what, when
}
