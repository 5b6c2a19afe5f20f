package fsm

import (
	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// This file decides which capacity applies to a request. semaphore.Acquire.Capacity states the rule, and
// testdata/capacity.txt has examples.
//
// An operator's capacity is record.capacity. Until there is one, each grant keeps the CAPACITY of its request, and the
// lowest of those applies. While no holder has one, a request brings its own, or else gets that of the latest grant.

// capacities counts the holders of a semaphore by their CAPACITY. They nearly always agree, which needs no allocation.
type capacities struct {
	// lowest is the lowest CAPACITY, or 0 if no holder has one.
	lowest int64
	// atLowest is the number of holders that have it.
	atLowest int
	// higher maps the other values to their numbers of holders. It is nil while there are none.
	higher *btree.Map[int64, int]
}

// add counts a holder. capacity must be positive.
func (c *capacities) add(capacity int64) {
	if c.lowest == 0 || c.lowest == capacity {
		c.lowest = capacity
		c.atLowest++
		return
	}

	if c.higher == nil {
		c.higher = btree.NewMap[int64, int](smallDegree)
	}
	if capacity > c.lowest {
		holders, _ := c.higher.Get(capacity)
		c.higher.Set(capacity, holders+1)
		return
	}
	c.higher.Set(c.lowest, c.atLowest)
	c.lowest = capacity
	c.atLowest = 1
}

// remove undoes add.
func (c *capacities) remove(capacity int64) {
	switch {
	case capacity != c.lowest:
		holders, _ := c.higher.Delete(capacity)
		if holders > 1 {
			c.higher.Set(capacity, holders-1)
		}
	case c.atLowest > 1:
		c.atLowest--
	case c.higher != nil:
		c.lowest, c.atLowest, _ = c.higher.PopMin()
	default:
		*c = capacities{}
	}

	if c.higher != nil && c.higher.Len() == 0 {
		c.higher = nil
	}
}

// capacityOf returns the CAPACITY of a request, or 0 if it has none.
func capacityOf(req *semaphore.Acquire) int64 {
	if !req.Create {
		return 0
	}
	return req.Capacity
}

// counts reports whether a CAPACITY has an effect on sem. 0 stands for none.
func (sem *semState) counts(requested int64) bool { return requested > 0 && sem.rec.fromClients }

// capacity returns the capacity for a request without CAPACITY.
func (sem *semState) capacity() int64 {
	if sem.counts(sem.capacities.lowest) {
		return sem.capacities.lowest
	}
	return sem.rec.capacity
}

// capacityFor returns how many permits may be taken, at most, after a grant to a request with this CAPACITY.
func (sem *semState) capacityFor(requested int64) int64 {
	if !sem.counts(requested) {
		return sem.capacity()
	}
	return lowerLimit(requested, sem.capacities.lowest)
}

// availableFor returns the number of permits that are free for a request with this CAPACITY.
func (sem *semState) availableFor(requested int64) int64 {
	return max(0, sem.capacityFor(requested)-sem.taken())
}

// available is availableFor a request without CAPACITY.
func (sem *semState) available() int64 { return sem.availableFor(0) }

// maxPermits returns the most permits that a request with this CAPACITY may ask for. A lower CAPACITY of a holder is no
// reason to reject it, because it can wait until that holder has left.
func (sem *semState) maxPermits(requested int64) int64 {
	if sem.counts(requested) {
		return requested
	}
	return sem.capacity()
}

// stranded returns the next waiter if it has no CAPACITY, and the clients have lowered theirs below its permits.
// Otherwise it returns nil. Such a waiter would block the queue, so it is rejected when its turn has come: no holder's
// release can raise the capacity any more, and the throttle is open.
func (sem *semState) stranded() *waiter {
	if !sem.rec.fromClients || sem.capacities.lowest > 0 || sem.throttled() {
		return nil
	}
	w := sem.nextWaiter()
	if w == nil || w.capacity > 0 || checkAtMost(w.permits, sem.capacity(), "capacity") == nil {
		return nil
	}
	return w
}

// usage describes the permits as the next waiter finds them, because nobody can pass it.
func (sem *semState) usage() semaphore.Usage {
	var requested int64
	if w := sem.nextWaiter(); w != nil {
		requested = w.capacity
	}
	return semaphore.Usage{Capacity: sem.capacityFor(requested), InUse: sem.inUse, Available: sem.availableFor(requested)}
}

// operatorCapacity returns the capacity if an operator has set it, and otherwise 0.
func (sem *semState) operatorCapacity() int64 {
	if sem.rec.fromClients {
		return 0
	}
	return sem.rec.capacity
}

func (sem *semState) capacitySource() semaphore.CapacitySource {
	if sem.rec.fromClients {
		return semaphore.CapacityFromClients
	}
	return semaphore.CapacityFromOperator
}

// setCapacity sets an operator's capacity. It reports whether a waiter may now be asking for more permits than it can
// ever get. The caller must call startReview in that case, and grantWaiters in any case.
func (s *State) setCapacity(sem *semState, capacity int64) (mayBeLower bool) {
	rec := s.mutable(sem)

	// The queue has accepted waiters of any size if the capacity was 0, and up to their own CAPACITY if that counted.
	mayBeLower = capacity < rec.capacity || rec.capacity == 0 || rec.fromClients

	rec.capacity = capacity
	rec.fromClients = false
	return mayBeLower
}

// resetCapacity lets the clients set the capacity again. The caller must call startReview and grantWaiters.
func (s *State) resetCapacity(sem *semState) {
	rec := s.mutable(sem)
	rec.fromClients = true
	rec.capacity = sem.capacity() // what the holders have stated outlasts them, as after a grant
}
