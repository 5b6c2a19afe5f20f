package fsm

import (
	"unique"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// record is the part of a semaphore that snapshots contain. Modify it only through State.mutable.
type record struct {
	storedSemaphore
	// settings are interned, because they are large and most semaphores share theirs with many others.
	// Invariant: checkSettings accepts them.
	settings unique.Handle[semaphore.Settings]
	// grants is ordered by token. A btree.Map would store each token again, which costs 16 bytes per holder.
	grants btree.BTreeG[*grant]
	// queue has the waiters of all groups by sort key. It is nil while there are none.
	queue *btree.Map[uint64, *waiter]
	// quarantine is ordered by deadline. It is nil while it is empty.
	quarantine *btree.BTreeG[quarantined]
	// scheduler is nil for a plain semaphore, which has never had a named group, a group limit, a rate or a pause.
	scheduler *scheduler
	// epoch is that of the State when the record was created or copied.
	epoch uint32
}

// newRecord returns a record without settings, grants or waiters.
func newRecord(stored storedSemaphore, epoch uint32) *record {
	byToken := func(a, b *grant) bool { return a.token < b.token }
	grants := btree.NewBTreeGOptions(byToken, btree.Options{NoLocks: true})
	return &record{storedSemaphore: stored, grants: *grants, epoch: epoch}
}

// clone returns a copy in constant time. The trees of both share their nodes until they are modified.
func (r *record) clone(epoch uint32) *record {
	c := *r
	c.epoch = epoch

	// Copy modifies its receiver, and a snapshot may be reading r's trees. So call it on copies of the tree headers.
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

// ascendGrants visits the grants from a token on, until visit returns false.
func (r *record) ascendGrants(from int64, visit func(token int64, g *grant) bool) {
	pivot := &grant{storedGrant: storedGrant{token: from}}
	r.grants.Ascend(pivot, func(g *grant) bool { return visit(g.token, g) })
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

// sem is a semaphore: its record, plus indexes and totals derived from it.
//
// Invariant: a holder has at most one of a grant, a waiter and an absentee.
// Invariant: between requests, the next waiter cannot be granted. See State.grantWaiters.
type sem struct {
	rec *record
	// Invariant: grants has the same members as rec.grants.
	grants holderSet[*grant]
	// Invariant: waiters has the same members as rec.queue, and both are nil while there are none.
	waiters *waiters
	// Invariant: the slots that are not free are those of the grants and the quarantine.
	slots slots

	// inUse and quarantined are the permits in grants and in quarantine.
	// Invariant: a new grant never takes their sum above the capacity. State.issue asserts that.
	inUse       int64
	quarantined int64

	// Invariant: between requests, next is the time of nextDeadline. See State.schedule.
	next Time
	// index is its place in State.due.
	index int32
}

func (m *sem) before(other *sem) bool {
	if m.next != other.next {
		return m.next < other.next
	}
	return m.rec.id < other.rec.id
}

func (m *sem) heapIndex() *int32 { return &m.index }

func (m *sem) unused() bool { return m.grants.len() == 0 && m.waiters == nil }

// taken returns the number of permits that are not free.
func (m *sem) taken() int64 { return m.inUse + m.quarantined }

func (m *sem) available() int64 { return max(0, m.rec.capacity-m.taken()) }

func (m *sem) usage() semaphore.Usage {
	return semaphore.Usage{Capacity: m.rec.capacity, InUse: m.inUse, Available: m.available()}
}

// canGrant reports whether the permits are free and may start now.
func (m *sem) canGrant(permits int64) bool {
	if permits > m.available() {
		return false
	}
	return m.rec.scheduler == nil || m.rec.scheduler.mayStart(permits)
}

// checkPermits rejects a request that can never be granted.
func (m *sem) checkPermits(group string, permits int64) *semaphore.Error {
	if err := checkAtMost(permits, m.rec.capacity, "capacity"); err != nil {
		return err
	}
	sc := m.rec.scheduler
	if sc == nil {
		return nil
	}
	if err := checkAtMost(permits, sc.limit(sc.byName[group]), "group's limit"); err != nil {
		return err
	}
	return checkAtMost(permits, sc.rate, "rate")
}

// checkAtMost rejects more permits than a limit. A limit of 0 rejects nothing: it is off, or it is a pause that
// requests may wait out.
func checkAtMost(permits, limit int64, name string) *semaphore.Error {
	if limit > 0 && permits > limit {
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

func (m *sem) waiterCount() int {
	if m.waiters == nil {
		return 0
	}
	return m.waiters.len()
}

// queued returns a copy of the queue.
func (m *sem) queued() []*waiter {
	if m.waiters == nil {
		return nil
	}
	return m.rec.queue.Values()
}
