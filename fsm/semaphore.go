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
	grants   grantList
	// queue has the waiters of all groups by sort key. It is nil while there are none.
	queue *btree.Map[uint64, *waiter]
	// quarantine is ordered by deadline. It is nil while it is empty.
	quarantine *btree.BTreeG[quarantined]
	// scheduler is nil for a plain semaphore, which has never had a named group, a group setting or a throttle.
	scheduler *scheduler
	// epoch is State.epoch at the time when the record was created or copied.
	epoch uint32
	// waitsEnded is semaphore.Info.WaitsEnded. Snapshots omit it, so it differs between nodes, and no reply may have it.
	waitsEnded uint32
}

// clone returns a copy in constant time. The trees of both share their nodes until they are modified.
func (r *record) clone(epoch uint32) *record {
	c := *r
	c.epoch = epoch
	c.grants = r.grants.clone()

	// A B-tree's Copy method writes to its receiver, which would race with a snapshot that is reading r. So copy the
	// tree's struct by value first, and call Copy on that.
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

// assignedArrival reports whether an arrival is in the range that this semaphore has given to its waiters.
func (r *record) assignedArrival(arrival uint64) bool { return 0 < arrival && arrival <= r.lastArrival }

// quarantinedItems returns a copy of the quarantine.
func (r *record) quarantinedItems() []quarantined {
	if r.quarantine == nil {
		return nil
	}
	return r.quarantine.Items()
}

// semState is a semaphore: its record, plus indexes and totals derived from it.
//
// Invariant: a holder has at most one of a grant, a waiter and an absentee.
// Invariant: between requests, every waiter that is next and that fits has been granted, unless rec.unserved or
// rec.reviewing is set, the queue is paused (State.mayBeGone), or a loss has yet to reach it. See State.grantWaiters.
type semState struct {
	rec *record
	// Invariant: grants has the same members as rec.grants.
	grants holderSet[*grant]
	// Invariant: waiters has the same members as rec.queue, and both are nil while there are none.
	waiters *waiters
	// Invariant: the slots that are not free are those of the grants and the quarantine.
	slots slots
	// Invariant: capacities counts the grants that have a CAPACITY. It does so under an operator's too, for a Reset.
	capacities capacities

	// inUse and quarantined are the permits in grants and in quarantine.
	// Invariant: a new grant never takes their sum above the capacity. State.issue asserts that.
	inUse       int64
	quarantined int64

	// memory is the semaphore's part of Stats.Memory. Change it only through State.countMemory.
	// Invariant: between requests, it is the sum of the sizes of the semaphore and of its items. See memory.go.
	memory int64

	// next is when the sweep has to look at the semaphore, or never. State.schedule updates it.
	// Invariant: between requests, it equals dueAt.
	next Time
	// index is its place in State.due.
	index int32
	// expiring is set while the semaphore counts toward Stats.Expiring. State.schedule updates it.
	// Invariant: between requests, it equals hasExpiringGrant.
	expiring bool
}

func (sem *semState) Before(other *semState) bool {
	if sem.next != other.next {
		return sem.next < other.next
	}
	return sem.rec.id < other.rec.id
}

func (sem *semState) HeapIndex() *int32 { return &sem.index }

func (sem *semState) unused() bool { return sem.grants.len() == 0 && sem.waiters == nil }

func (sem *semState) hasExpiringGrant() bool {
	return sem.grants.len() > 0 && sem.grants.first().deadline() != never
}

// taken returns the number of permits that are not free.
func (sem *semState) taken() int64 { return sem.inUse + sem.quarantined }

// throttled reports whether the semaphore's own throttle is closed.
func (sem *semState) throttled() bool {
	return sem.rec.scheduler != nil && sem.rec.scheduler.throttle.closed
}

// canGrant reports whether that many permits are free for a request with this CAPACITY and not too scattered, and the
// semaphore's throttle is open.
func (sem *semState) canGrant(permits, requested int64) bool {
	if sem.toReview() != nil || sem.toPassOver() != nil {
		return false // it is not known yet who is next
	}
	if permits > sem.availableFor(requested) || !sem.slots.canTake(permits, sem.capacityFor(requested)) {
		return false
	}
	return !sem.throttled()
}

// checkRequest rejects a request that can never be granted.
func (sem *semState) checkRequest(req *semaphore.Acquire) *semaphore.Error {
	if err := sem.rec.checkLease(req.Lease); err != nil {
		return err
	}
	if err := checkAtMost(req.Permits, sem.maxPermits(capacityOf(req)), "capacity"); err != nil {
		return err
	}
	return sem.checkSize(req.Group, req.Permits, costOf(req))
}

// checkWaiter is checkRequest for a waiter. It ignores a capacity that clients set; see stranded.
func (sem *semState) checkWaiter(w *waiter) *semaphore.Error {
	capacity := sem.operatorCapacity()
	if sem.counts(w.capacity) {
		capacity = w.capacity // it may have been queued before a Reset
	}
	if err := checkAtMost(w.permits, capacity, "capacity"); err != nil {
		return err
	}
	return sem.checkSize(w.group(), w.permits, w.cost)
}

// checkSize rejects a request that exceeds its group's limit or a budget.
func (sem *semState) checkSize(groupName string, permits, cost int64) *semaphore.Error {
	sc := sem.rec.scheduler
	if sc == nil {
		return nil
	}
	g := sc.byName.get(groupName) // may be nil
	if err := checkAtMost(permits, sc.limit(g), "group's limit"); err != nil {
		return err
	}
	if err := checkCost(cost, sc.throttle.budget.limit, "budget"); err != nil {
		return err
	}
	_, groupBudget := sc.buckets(g)
	return checkCost(cost, groupBudget, "group's budget")
}

// checkAtMost rejects a request for more permits than limit. A limit of 0 rejects nothing, because it is a pause,
// during which requests may wait.
func checkAtMost(permits, limit int64, name string) *semaphore.Error {
	if limit > 0 && permits > limit {
		return semaphore.Errorf(semaphore.CodeTooMany, "%d permits requested, but the %s is %d", permits, name, limit)
	}
	return nil
}

// waiter returns the waiter of a holder, or nil.
func (sem *semState) waiter(holder string) *waiter {
	if sem.waiters == nil {
		return nil
	}
	return sem.waiters.find(holder)
}

func (sem *semState) holdsOrWaits(holder string) bool {
	return sem.grants.find(holder) != nil || sem.waiter(holder) != nil
}

func (sem *semState) waiterCount() int {
	if sem.waiters == nil {
		return 0
	}
	return sem.waiters.len()
}

// queued returns a copy of the queue.
func (sem *semState) queued() []*waiter {
	if sem.waiters == nil {
		return nil
	}
	return sem.rec.queue.Values()
}
