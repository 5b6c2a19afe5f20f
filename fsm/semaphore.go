package fsm

import (
	"cmp"
	"unique"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// record is the part of a semaphore that snapshots contain. Modify it only through State.mutable.
type record struct {
	storedSemaphore
	// settings are interned, because most semaphores share theirs with many others.
	settings   unique.Handle[semaphore.Settings]
	epoch      uint32
	grants     btree.Map[int64, *grant]    // by token
	queue      *btree.Map[uint64, *waiter] // all groups, by sort key; nil while empty
	quarantine *btree.BTreeG[quarantined]  // nil while empty
	scheduler  *scheduler                  // nil for a plain semaphore
}

// assigned reports whether a request of this semaphore can have had the arrival.
func (r *record) assigned(arrival uint64) bool { return 0 < arrival && arrival <= r.lastArrival }

// quarantinedItems returns a copy of the quarantine.
func (r *record) quarantinedItems() []quarantined {
	if r.quarantine == nil {
		return nil
	}
	return r.quarantine.Items()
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
	// Copy modifies its receiver, and a snapshot may be reading r's trees.
	// So call it on copies of the tree headers.
	c.grants = *c.grants.Copy()
	if r.queue != nil {
		queue := *r.queue
		c.queue = queue.Copy()
	}
	if r.quarantine != nil {
		quarantine := *r.quarantine
		c.quarantine = quarantine.Copy()
	}
	if r.scheduler != nil {
		c.scheduler = r.scheduler.clone()
	}
	return &c
}

// sem is a semaphore: its record, plus indexes and totals derived from it.
type sem struct {
	rec         *record
	grants      holderSet[*grant]
	waiters     *waiters // nil while empty
	slots       slots
	inUse       int64
	quarantined int64 // permits
	next        Time  // the earliest deadline, or never
	index       int32 // in State.due
}

func (m *sem) before(other *sem) bool {
	if m.next != other.next {
		return m.next < other.next
	}
	return m.rec.id < other.rec.id
}

func (m *sem) heapIndex() *int32 { return &m.index }

func (m *sem) unused() bool { return m.grants.len() == 0 && m.waiters == nil }

// canGrant reports whether n permits are free and may start now.
func (m *sem) canGrant(n int64) bool {
	return n <= m.rec.capacity-m.inUse-m.quarantined && (m.rec.scheduler == nil || m.rec.scheduler.mayStart(n))
}

func (m *sem) usage() semaphore.Usage {
	return semaphore.Usage{
		Capacity: m.rec.capacity, InUse: m.inUse, Available: max(0, m.rec.capacity-m.inUse-m.quarantined),
	}
}

// checkPermits rejects a request that can never be granted. A capacity or limit of 0 only pauses, and rejects
// nothing.
func (m *sem) checkPermits(group string, n int64) *semaphore.Error {
	err := checkAtMost(n, m.rec.capacity, "capacity")
	if sc := m.rec.scheduler; sc != nil {
		return cmp.Or(err, checkAtMost(n, sc.limit(sc.byName[group]), "group's limit"), checkAtMost(n, sc.rate, "rate"))
	}
	return err
}

func checkAtMost(permits, limit int64, name string) *semaphore.Error {
	if 0 < limit && limit < permits {
		return semaphore.Errorf(semaphore.CodeTooMany, "%d permits requested, but the %s is %d", permits, name, limit)
	}
	return nil
}

// waiter returns the waiter of a holder, or nil.
func (m *sem) waiter(holder string) *waiter {
	if m.waiters == nil {
		return nil
	}
	return m.waiters.find(holder)
}

func (m *sem) holdsOrWaits(holder string) bool {
	return m.grants.find(holder) != nil || m.waiter(holder) != nil
}

// queued returns a copy of the queue.
func (m *sem) queued() []*waiter {
	if m.waiters == nil {
		return nil
	}
	return m.rec.queue.Values()
}

// The kinds of deadlines. Ties are processed in this order, so permits become free before a wait for them
// ends.
const (
	dueNothing = iota
	dueScheduler
	dueQuarantine
	dueGrant
	dueWait
	dueRemoval
)

// nextDeadline returns the earliest deadline of m.
func (m *sem) nextDeadline() (kind int, when Time) {
	when = never
	consider := func(k int, t Time) {
		if t < when {
			kind, when = k, t
		}
	}
	if m.rec.scheduler != nil {
		consider(dueScheduler, m.rec.scheduler.deadline())
	}
	if m.rec.quarantine != nil {
		q, _ := m.rec.quarantine.Min()
		consider(dueQuarantine, q.until)
	}
	if m.grants.len() > 0 {
		consider(dueGrant, m.grants.first().deadline())
	}
	if m.waiters != nil {
		consider(dueWait, m.waiters.first().deadline())
	}
	if micros(m.rec.settings.Value().Idle.Value) > 0 && m.unused() && m.quarantined == 0 && kind != dueScheduler {
		consider(dueRemoval, m.rec.unusedSince.add(micros(m.rec.settings.Value().Idle.Value)))
	}
	return kind, when
}
