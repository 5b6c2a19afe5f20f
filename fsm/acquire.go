package fsm

import (
	"github.com/semserver/semserver/semaphore"
)

// errOtherGroup does not name the group, which may belong to another tenant.
var errOtherGroup = semaphore.Errorf(semaphore.CodeConflict, "this holder is in another group; use the same GROUP or a new HOLDER")

var errPastMaxHold = semaphore.Errorf(semaphore.CodeConflict, "this holder's grant is older than MAXHOLD; release it, or use a new HOLDER")

// acquire grants permits, queues the request, or answers nil. A holder that repeats its request never gets a second
// grant or a second place in the queue. template replaces req.Template.
func (s *State) acquire(req *semaphore.Acquire, template packedTemplate) semaphore.Reply {
	if err := checkAcquire(req); err != nil {
		return reject(err)
	}
	sem := s.expireFor(req.Key, req.Holder)
	if sem == nil {
		return s.createAndAcquire(req, template)
	}
	s.applyDefaults(sem, req.Group) // they decide whether the request is refused

	if g := sem.grants.find(req.Holder); g != nil {
		return s.reacquire(sem, g, req)
	}
	if w := sem.waiter(req.Holder); w != nil {
		return s.supersede(sem, w, req)
	}
	return s.grantOrWait(sem, req)
}

// checkAcquire rejects arguments that would corrupt the state. The server never sends them.
func checkAcquire(req *semaphore.Acquire) *semaphore.Error {
	if req.Permits < 1 || req.Permits > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "PERMITS must be 1 to %d, not %d", int64(semaphore.MaxCapacity), req.Permits)
	}
	if req.Lease < 0 && req.Lease != semaphore.Persist {
		return errNegativeLease
	}
	if req.Priority < 0 || req.Priority > semaphore.MaxPriority {
		return semaphore.OutOfRange("PRIORITY")
	}
	if req.Cost < 0 {
		return semaphore.OutOfRange("COST")
	}
	if max(len(req.Holder), len(req.Group), len(req.Owner)) > maxText {
		return semaphore.OutOfRange("the length of a name")
	}
	if req.Create && (req.Capacity < 1 || req.Capacity > semaphore.MaxCapacity) {
		return semaphore.OutOfRange("CAPACITY")
	}
	return nil
}

// createAndAcquire creates a missing semaphore if the request or its template has a capacity, and acquires from it.
func (s *State) createAndAcquire(req *semaphore.Acquire, packed packedTemplate) semaphore.Reply {
	template, err := packed.unpack()
	if err != nil {
		return reject(err)
	}
	sem, err := s.createImplicit(req, &template)
	if err != nil {
		return reject(err)
	}

	reply := s.grantOrWait(sem, req)
	if reply.Err != nil {
		s.remove(sem) // a rejected request changes nothing
	}
	return reply
}

// createImplicit creates the semaphore for an Acquire, with all settings of the template.
func (s *State) createImplicit(req *semaphore.Acquire, template *semaphore.Template) (*semState, *semaphore.Error) {
	var capacity int64
	switch {
	case template.Capacity.Set:
		capacity = template.Capacity.Value
	case req.Create:
		capacity = req.Capacity
	case req.Group != "":
		return nil, semaphore.ErrNoSemaphoreForGroup
	default:
		return nil, semaphore.ErrNoSemaphoreToAcquire
	}

	var settings semaphore.Settings
	if s.limits.DefaultIdle > 0 {
		settings.Idle = semaphore.Some(min(s.limits.DefaultIdle, semaphore.MaxDuration))
	}
	shortIdle := s.crowded() && s.limits.DefaultIdle > semaphore.CrowdedIdle && !template.Settings.Idle.Set
	if shortIdle {
		settings.Idle = semaphore.Some(semaphore.CrowdedIdle)
	}
	settings = settings.With(template.Settings)

	if err := checkAtMost(req.Permits, capacity, "capacity"); err != nil {
		return nil, err
	}
	if err := s.checkRoomToAdd(req.Key, settings); err != nil {
		return nil, err
	}

	sem := s.add(req.Key, capacity, settings)
	sem.rec.implicit = true
	sem.rec.fromClients = !template.Capacity.Set
	if shortIdle {
		s.result.ShortIdle = true
	}
	return sem, nil
}

// grantOrWait executes the request of a holder that neither holds nor waits.
func (s *State) grantOrWait(sem *semState, req *semaphore.Acquire) semaphore.Reply {
	absent := s.absent.find(req.Key, req.Holder) // may be nil

	if err := sem.checkRequest(req); err != nil {
		return reject(err)
	}

	// Find the request's place in the queue. It may skip the queue only if it would be served next anyway.
	arrival := s.nextArrival(sem)
	if absent != nil && absent.canReturn(sem, req) {
		arrival = absent.arrival
	}
	if sem.canGrant(req.Permits, capacityOf(req)) && sem.wouldBeNext(req, sem.vacantSortKey(arrival, req.Priority)) {
		return s.grantNow(sem, req, absent)
	}
	if req.Wait > 0 {
		inForce := sem.capacity()
		reply := s.wait(sem, req, arrival, absent)
		if reply.Err == nil {
			wanted := min(inForce, sem.capacityFor(capacityOf(req)))
			s.reportCapacity(semaphore.ChangeCapacityAwaited, sem, inForce, wanted, req.Holder, req.Label)
		}
		return reply
	}

	s.mutable(sem).counters.refused++
	s.stats.Refused++
	s.tally(sem, req.Group, semaphore.Tally{Refusals: 1})
	return s.noPermit(sem, demandOf(req), s.now)
}

// grantNow grants without queueing. absent may be nil.
func (s *State) grantNow(sem *semState, req *semaphore.Acquire, absent *absentee) semaphore.Reply {
	growth := func() int64 { return growthForGrant(sem, req) }
	if err := s.checkHolderMemory(req, absent, growth); err != nil {
		return reject(err)
	}
	s.charge(sem, req.Group, req.Permits, costOf(req), 0)
	s.removeAbsentee(absent)

	g := newGrant(req.Holder, req.Group, req.Owner, req.Label, costOf(req))
	g.capacity = capacityOf(req)
	g.ticket = s.ticket
	g.origin = originImmediate
	s.issue(sem, g, req.Permits, s.leaseFor(sem, req))
	s.mutable(sem).counters.grantsImmediate++
	s.grantWaiters(sem) // the grant has changed this group's share, so another group's waiter may be next

	if !s.wantReplies {
		return semaphore.Reply{}
	}
	granted := s.describe(sem, g, s.ticket)
	if absent != nil {
		granted.Arrival = absent.arrival // if this grant is revoked, the holder keeps its position again
	}
	return semaphore.Reply{Value: granted}
}

// matchesOwner reports whether a request may act on a wait or grant. A request without an owner always may.
func matchesOwner(requested, stored string) bool { return requested == "" || requested == stored }

// checkRepeat checks an Acquire whose holder already has a grant or a waiter. owner and group are those of that grant
// or waiter. The request must name the same group. Its owner must match too, unless it takes the holder over with
// FRESH.
func checkRepeat(req *semaphore.Acquire, owner, group string) *semaphore.Error {
	if !req.NewToken && !matchesOwner(req.Owner, owner) {
		return semaphore.ErrHolderInUse
	}
	if req.Group != group {
		return errOtherGroup
	}
	return nil
}

// reacquire answers a holder that already has a grant. It replays the grant, or reissues it for FRESH.
func (s *State) reacquire(sem *semState, g *grant, req *semaphore.Acquire) semaphore.Reply {
	if err := checkRepeat(req, g.owner(), g.group()); err != nil {
		return reject(err)
	}
	if g.permits() != req.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder has %d permits under token %d, not %d", g.permits(), g.token, req.Permits))
	}

	// FRESH from the grant's own owner is a retry or a late copy. A new token would fence that owner off.
	fromOwner := req.Owner != "" && req.Owner == g.owner()
	if req.NewToken && !fromOwner {
		return s.reissue(sem, g, req)
	}

	// A client renews a replayed grant, and acquires again if that fails. A replay would keep it in that loop.
	if s.version >= versionKeepsLeases && sem.rec.isPastMaxHold(g, s.now) {
		return reject(errPastMaxHold)
	}

	// This reply tells the holder of the grant. The node that handled the first request may have failed to deliver it,
	// and must no longer be able to revoke it.
	s.updateGrant(sem, g, markDelivered)
	s.schedule(sem)

	replayed := s.describe(sem, g, s.ticket)
	replayed.Replayed = true
	return semaphore.Reply{Value: replayed}
}

// reissue replaces a grant by one with the same slots, cost, CAPACITY and age, a new token and a new lease. It counts
// as a renewal.
func (s *State) reissue(sem *semState, old *grant, req *semaphore.Acquire) semaphore.Reply {
	if err := sem.rec.checkLease(req.Lease); err != nil {
		return reject(err)
	}
	if sem.rec.isPastMaxHold(old, s.now) {
		return reject(errPastMaxHold) // the grant stays until its lease ends, because another process may be using it
	}
	growth := func() int64 { return int64(textLength(req) - len(old.text)) }
	if err := s.checkRetryMemory(req, old.label(), growth); err != nil {
		return reject(err)
	}
	s.removeGrant(sem, old)

	g := newGrant(req.Holder, req.Group, req.Owner, req.Label, old.cost())
	g.setSlots(old.slots())
	g.capacity = old.capacity
	g.ticket = s.ticket
	g.origin = originReissue
	g.granted = old.granted // or a holder could evade MAXHOLD
	s.startLease(sem, g, s.leaseFor(sem, req))
	s.addGrant(sem, g)
	s.schedule(sem)

	s.mutable(sem).counters.renewals++
	s.stats.Renewed++
	return semaphore.Reply{Value: s.describe(sem, g, s.ticket)}
}

// wait queues a request. absent may be nil.
func (s *State) wait(sem *semState, req *semaphore.Acquire, arrival uint64, absent *absentee) semaphore.Reply {
	if err := s.checkQueueLimits(sem, req); err != nil {
		s.tally(sem, req.Group, semaphore.Tally{Refusals: 1})
		return reject(err)
	}
	growth := func() int64 { return growthForWait(sem, req) }
	if err := s.checkHolderMemory(req, absent, growth); err != nil {
		return reject(err)
	}
	rec := s.mutable(sem)
	rec.lastArrival = max(rec.lastArrival, arrival)

	w := new(waiter)
	w.arrival = arrival
	w.sortKey = sem.vacantSortKey(arrival, req.Priority)
	w.permits = req.Permits
	w.enqueued = s.now
	s.setRequest(w, req)
	s.enqueue(sem, w)

	// Remove the absentee after the waiter is queued. Otherwise the group could be empty in between and lose its turn.
	s.removeAbsentee(absent)
	s.evictAbsentees(sem)

	// If the new waiter is first in its group and exceeds the group's limit, the scheduler now skips that group.
	// A waiter of another group may then be granted.
	s.grantWaiters(sem)
	return semaphore.Reply{Value: Queued{}}
}

// checkQueueLimits rejects a new waiter if its group, its semaphore or the whole cluster has too many.
func (s *State) checkQueueLimits(sem *semState, req *semaphore.Acquire) *semaphore.Error {
	inGroup := 0
	if queue := sem.queueOf(req.Group); queue != nil {
		inGroup = queue.Len()
	}
	groupLimit := lowerLimit(req.MaxWaiters, sem.rec.settings.Value().MaxWaiters.Value)
	if groupLimit > 0 && int64(inGroup) >= groupLimit {
		return semaphore.TooManyWaiters(groupLimit)
	}

	room := s.limits.MaxWaiters - sem.waiterCount()
	if room < 1 {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the queue has reached --max-waiters (%d)", s.limits.MaxWaiters)
	}
	// Reserve room for the other groups: a group cannot add a waiter once it has as many as the queue has free places.
	// So one group can fill at most half of the queue.
	if sem.usesGroups() && inGroup >= room {
		return semaphore.Errorf(semaphore.CodeQueueFull, "this group has %d waiters, its share of --max-waiters (%d)", inGroup, s.limits.MaxWaiters)
	}

	if s.stats.Waiters >= int64(s.limits.MaxWaitersAll) {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the total number of waiters has reached --max-waiters-all (%d)", s.limits.MaxWaitersAll)
	}
	return nil
}

// lowerLimit returns the lower of two limits, where 0 means no limit.
func lowerLimit(a, b int64) int64 {
	if a <= 0 || b <= 0 {
		return max(a, b)
	}
	return min(a, b)
}

// setRequest copies the current request into w, so that the end of the wait answers that request. It does not change
// the place of w in the queue.
func (s *State) setRequest(w *waiter, req *semaphore.Acquire) {
	w.setText(req.Holder, req.Group, req.Owner, req.Label)
	w.priority = req.Priority
	w.cost = costOf(req)
	w.capacity = capacityOf(req)
	w.lease = leaseMicros(req.Lease)
	w.defaultLease = micros(s.limits.DefaultLease)
	w.end = s.now.add(micros(req.Wait))
	w.graceEnd = 0
	w.lastLoss = s.lastLoss
	w.ticket = s.ticket
	w.generated = req.GeneratedHolder
}

// supersede gives a waiter's position to a newer request of the same holder, and rejects the older request. The waiter
// keeps its arrival, but takes the priority, the cost and the CAPACITY of the newer request.
func (s *State) supersede(sem *semState, w *waiter, req *semaphore.Acquire) semaphore.Reply {
	if err := checkRepeat(req, w.owner(), w.group()); err != nil {
		return reject(err)
	}
	if w.permits != req.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder is waiting for %d permits, not %d", w.permits, req.Permits))
	}
	if req.Wait <= 0 {
		return s.noPermit(sem, demandOf(req), s.now) // the earlier request keeps waiting
	}
	if err := sem.checkRequest(req); err != nil {
		return reject(err)
	}
	growth := func() int64 { return sizeOfWait(req.Key, textLength(req)) - w.size(req.Key) }
	if err := s.checkRetryMemory(req, w.label(), growth); err != nil {
		return reject(err)
	}

	s.notify(w, reject(semaphore.ErrSuperseded))
	s.updateWaiter(sem, w, func(w *waiter) {
		if w.priority != req.Priority {
			w.sortKey = sem.vacantSortKey(w.arrival, req.Priority)
		}
		s.setRequest(w, req)
	})
	s.grantWaiters(sem) // it may be first with its new priority, or fit with its new CAPACITY
	return semaphore.Reply{Value: Queued{}}
}
