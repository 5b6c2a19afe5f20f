package fsm

import "github.com/semserver/semserver/semaphore"

// errOtherGroup does not name the group, which may belong to another tenant.
var errOtherGroup = semaphore.Errorf(semaphore.CodeConflict, "this holder is in another group; use the same GROUP or a new HOLDER")

// acquire grants permits, queues the request, or answers nil. It is idempotent per holder.
func (s *State) acquire(a *semaphore.Acquire) semaphore.Reply {
	if err := checkAcquire(a); err != nil {
		return reject(err)
	}
	m := s.expireAndGet(a.Key)
	if m == nil {
		return s.createAndAcquire(a)
	}
	if g := m.grants.find(a.Holder); g != nil {
		return s.reacquire(m, g, a)
	}
	if w := m.waiter(a.Holder); w != nil {
		return s.supersede(m, w, a)
	}
	return s.grantOrWait(m, a)
}

// checkAcquire rejects arguments that would corrupt the state. The server never sends them.
func checkAcquire(a *semaphore.Acquire) *semaphore.Error {
	if a.Permits < 1 || a.Permits > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "PERMITS must be 1 to %d, not %d", int64(semaphore.MaxCapacity), a.Permits)
	}
	if a.Lease < 0 && a.Lease != semaphore.Persist {
		return errNegativeLease
	}
	if a.Priority < 0 || a.Priority > semaphore.MaxPriority {
		return semaphore.OutOfRange("PRIORITY")
	}
	if max(len(a.Holder), len(a.Group), len(a.Owner)) > maxText {
		return semaphore.OutOfRange("the length of a name")
	}
	if a.Create {
		return checkCapacity(a.Capacity)
	}
	return nil
}

// createAndAcquire creates a missing semaphore if the request has a CAPACITY, and acquires from it.
func (s *State) createAndAcquire(a *semaphore.Acquire) semaphore.Reply {
	if !a.Create {
		return reject(semaphore.ErrNoSemaphore)
	}
	if err := checkAtMost(a.Permits, a.Capacity, "capacity"); err != nil {
		return reject(err)
	}
	if err := s.checkSemaphoreLimit(); err != nil {
		return reject(err)
	}

	var settings semaphore.Settings
	if s.limits.DefaultIdle > 0 {
		settings.Idle = semaphore.Some(min(s.limits.DefaultIdle, semaphore.MaxDuration))
	}
	m := s.add(a.Key, a.Capacity, settings)
	m.rec.implicit = true
	m.rec.provisional = !a.DefaultCapacity
	return s.grantOrWait(m, a)
}

// grantOrWait executes the request of a holder that neither holds nor waits.
func (s *State) grantOrWait(m *sem, a *semaphore.Acquire) semaphore.Reply {
	absent := s.absent.find(a.Key, a.Holder) // may be nil

	// Two clients disagree about the capacity, and this one relies on a limit that would not be enforced.
	expectsLess := a.Create && !a.DefaultCapacity && a.Capacity < m.rec.capacity
	if m.rec.provisional && expectsLess && absent == nil {
		return reject(semaphore.CapacityConflict(a.Key, m.rec.capacity, a.Capacity))
	}
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	if err := m.checkPermits(a.Group, a.Permits); err != nil {
		return reject(err)
	}

	arrival := s.nextArrival(m)
	if absent != nil && absent.canReturn(m, a) {
		arrival = absent.arrival
	}
	if m.canGrant(a.Permits) && m.wouldBeNext(a, m.vacantSortKey(arrival, a.Priority)) {
		return s.grantNow(m, a, absent)
	}
	if a.Wait > 0 {
		return s.wait(m, a, arrival, absent)
	}
	s.mutable(m).counters.refused++
	s.stats.Refused++
	return s.noPermit(m, a.Permits)
}

// grantNow grants without queueing. absent may be nil.
func (s *State) grantNow(m *sem, a *semaphore.Acquire, absent *absentee) semaphore.Reply {
	s.charge(m, a.Group, a.Permits)
	s.removeAbsentee(absent)

	g := newGrant(a.Holder, a.Group, a.Owner, a.Label)
	g.ticket = s.ticket
	g.origin = originImmediate
	s.issue(m, g, a.Permits, s.leaseFor(m, a))
	s.mutable(m).counters.grantsImmediate++
	s.grantWaiters(m) // another group may be next now

	if !s.wantReplies {
		return semaphore.Reply{}
	}
	granted := s.describe(g, s.ticket)
	if absent != nil {
		granted.Arrival = absent.arrival // if this grant is revoked, the holder keeps its position again
	}
	return semaphore.Reply{Value: granted}
}

// matchesOwner reports whether a request may act on a wait or grant. A request without an owner always may.
func matchesOwner(requested, stored string) bool { return requested == "" || requested == stored }

// checkRepeat checks an Acquire whose holder already has a grant or a waiter, which has the given owner and group.
// The group must be the same. So must the owner, unless the request takes over with FRESH.
func checkRepeat(a *semaphore.Acquire, owner, group string) *semaphore.Error {
	if !a.NewToken && !matchesOwner(a.Owner, owner) {
		return semaphore.ErrHolderInUse
	}
	if a.Group != group {
		return errOtherGroup
	}
	return nil
}

// reacquire answers a holder that already has a grant. It replays the grant, or reissues it for FRESH.
func (s *State) reacquire(m *sem, g *grant, a *semaphore.Acquire) semaphore.Reply {
	if err := checkRepeat(a, g.owner(), g.group()); err != nil {
		return reject(err)
	}
	if g.permits() != a.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder has %d permits under token %d, not %d", g.permits(), g.token, a.Permits))
	}
	if a.NewToken {
		return s.reissue(m, g, a)
	}

	// The holder is about to use the grant, so the node of the first request must no longer revoke it.
	s.updateGrant(m, g, markDelivered)
	s.schedule(m)

	replayed := s.describe(g, s.ticket)
	replayed.Replayed = true
	return semaphore.Reply{Value: replayed}
}

// reissue replaces a grant by one with the same slots, a new token and a new lease. It counts as a renewal.
func (s *State) reissue(m *sem, old *grant, a *semaphore.Acquire) semaphore.Reply {
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	s.removeGrant(m, old)

	g := newGrant(a.Holder, a.Group, a.Owner, a.Label)
	g.setSlots(old.slots())
	g.ticket = s.ticket
	g.origin = originReissue
	s.startLease(m, g, s.leaseFor(m, a))
	s.addGrant(m, g)
	s.schedule(m)

	rec := s.mutable(m)
	rec.counters.renewals++
	rec.counters.heldTotal += s.now.sub(old.granted)
	s.stats.Renewed++
	return semaphore.Reply{Value: s.describe(g, s.ticket)}
}

// wait queues a request. absent may be nil.
func (s *State) wait(m *sem, a *semaphore.Acquire, arrival uint64, absent *absentee) semaphore.Reply {
	if err := s.checkQueueLimits(m, a); err != nil {
		return reject(err)
	}
	rec := s.mutable(m)
	rec.lastArrival = max(rec.lastArrival, arrival)

	w := new(waiter)
	w.arrival = arrival
	w.sortKey = m.vacantSortKey(arrival, a.Priority)
	w.permits = a.Permits
	w.enqueued = s.now
	s.setRequest(w, a)
	s.enqueue(m, w)

	// Remove the absentee after the waiter is queued. Otherwise the group could be empty in between and lose its turn.
	s.removeAbsentee(absent)
	s.evictAbsentees(m)

	s.grantWaiters(m) // a new first waiter can make its group ineligible, which unblocks the others
	return semaphore.Reply{Value: Queued{}}
}

func (s *State) checkQueueLimits(m *sem, a *semaphore.Acquire) *semaphore.Error {
	inGroup := 0
	if queue := m.queueOf(a.Group); queue != nil {
		inGroup = queue.Len()
	}
	groupLimit := lowerLimit(a.MaxWaiters, m.rec.settings.Value().MaxWaiters.Value)
	if groupLimit > 0 && int64(inGroup) >= groupLimit {
		return semaphore.TooManyWaiters(groupLimit)
	}

	room := s.limits.MaxWaiters - m.waiterCount()
	if room < 1 {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the queue has reached --max-waiters (%d)", s.limits.MaxWaiters)
	}
	// A group may not have more waiters than the queue has room left. So one group can fill at most half of the queue.
	if m.usesGroups() && inGroup >= room {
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

// setRequest makes w wait on behalf of the current request.
func (s *State) setRequest(w *waiter, a *semaphore.Acquire) {
	w.setText(a.Holder, a.Group, a.Owner, a.Label)
	w.priority = a.Priority
	w.lease = leaseMicros(a.Lease)
	w.defaultLease = micros(s.limits.DefaultLease)
	w.end = s.now.add(micros(a.Wait))
	w.graceEnd = 0
	w.ticket = s.ticket
	w.generated = a.GeneratedHolder
}

// supersede gives a waiter's position to a newer request of the same holder. The newer priority counts.
func (s *State) supersede(m *sem, w *waiter, a *semaphore.Acquire) semaphore.Reply {
	if err := checkRepeat(a, w.owner(), w.group()); err != nil {
		return reject(err)
	}
	if w.permits != a.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder is waiting for %d permits, not %d", w.permits, a.Permits))
	}
	if a.Wait <= 0 {
		return s.noPermit(m, a.Permits) // the earlier request keeps waiting
	}
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}

	s.notify(w, reject(semaphore.ErrSuperseded))
	s.updateWaiter(m, w, func(w *waiter) {
		if w.priority != a.Priority {
			w.sortKey = m.vacantSortKey(w.arrival, a.Priority)
		}
		s.setRequest(w, a)
	})
	s.grantWaiters(m) // the new priority may have changed who is first
	return semaphore.Reply{Value: Queued{}}
}
