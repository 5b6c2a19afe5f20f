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
		return s.acquireNew(a)
	}
	if g := m.grants.find(a.Holder); g != nil {
		return s.reacquire(m, g, a)
	}
	if w := m.waiter(a.Holder); w != nil {
		return s.supersede(m, w, a)
	}
	absent := s.absent.find(a.Key, a.Holder)
	if m.rec.provisional && a.Create && !a.DefaultCapacity && a.Capacity < m.rec.capacity && absent == nil {
		return reject(semaphore.CapacityConflict(a.Key, m.rec.capacity, a.Capacity))
	}
	return s.grantOrWait(m, a, absent)
}

// grantOrWait executes the request of a holder that neither holds nor waits. absent may be nil.
func (s *State) grantOrWait(m *sem, a *semaphore.Acquire, absent *absentee) semaphore.Reply {
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	if err := m.checkPermits(a.Group, a.Permits); err != nil {
		return reject(err)
	}
	arrival := s.nextArrival(m)
	if absent != nil && absent.group == a.Group && a.Wait > 0 && !m.occupied(sortKeyOf(absent.arrival, a.Priority)) {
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

// checkAcquire rejects arguments that would corrupt the state. The server never sends them.
func checkAcquire(a *semaphore.Acquire) *semaphore.Error {
	if a.Permits < 1 || a.Permits > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "PERMITS must be 1 to %d, not %d", int64(semaphore.MaxCapacity), a.Permits)
	}
	if a.Lease < 0 && a.Lease != semaphore.Persist {
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")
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

// acquireNew creates a missing semaphore if the request has a CAPACITY, and acquires from it.
func (s *State) acquireNew(a *semaphore.Acquire) semaphore.Reply {
	if !a.Create {
		return reject(semaphore.ErrNoSemaphore)
	}
	if err := checkAtMost(a.Permits, a.Capacity, "capacity"); err != nil {
		return reject(err)
	}
	if err := s.checkSemaphoreLimit(); err != nil {
		return reject(err)
	}
	idle := min(max(0, s.limits.DefaultIdle), semaphore.MaxDuration)
	m := s.add(a.Key, a.Capacity, semaphore.Settings{}.With(semaphore.Settings{Idle: semaphore.Some(idle)}))
	m.rec.implicit = true
	m.rec.provisional = !a.DefaultCapacity
	return s.acquire(a)
}

// grantNow grants without queueing. absent may be nil.
func (s *State) grantNow(m *sem, a *semaphore.Acquire, absent *absentee) semaphore.Reply {
	s.charge(m, a.Group, a.Permits)
	s.removeAbsentee(absent)
	g := newGrant(a.Holder, a.Group, a.Owner, a.Label)
	g.ticket = s.ticket
	s.issue(m, g, a.Permits, m.rec.leaseLength(leaseMicros(a.Lease), micros(s.limits.DefaultLease)))
	s.mutable(m).counters.grantsImmediate++
	s.grantWaiters(m) // another group may be next now
	reply := s.grantReply(g, false)
	if granted, ok := reply.Value.(*semaphore.Grant); ok && absent != nil {
		granted.Arrival = absent.arrival
	}
	return reply
}

// matchesOwner reports whether a request may act on a wait or grant. A request without an owner always may.
func matchesOwner(requested, stored string) bool { return requested == "" || requested == stored }

// reacquire answers a holder that already has a grant. It replays the grant, or reissues it for FRESH.
func (s *State) reacquire(m *sem, g *grant, a *semaphore.Acquire) semaphore.Reply {
	if !a.NewToken && !matchesOwner(a.Owner, g.owner()) {
		return reject(semaphore.ErrHolderInUse)
	}
	if g.group() != a.Group {
		return reject(errOtherGroup)
	}
	if held := g.permits(); held != a.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder has %d permits under token %d, not %d", held, g.token, a.Permits))
	}
	if !a.NewToken {
		if g.ticket != (semaphore.Ticket{}) || g.revokeAt != 0 {
			s.updateGrant(m, g, markDelivered)
			s.schedule(m)
		}
		return s.grantReply(m.grants.find(a.Holder), true)
	}
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	return s.reissue(m, g, a)
}

// reissue replaces a grant by one with the same slots, a new token and a new lease.
func (s *State) reissue(m *sem, g *grant, a *semaphore.Acquire) semaphore.Reply {
	s.removeGrant(m, g)
	fresh := newGrant(a.Holder, a.Group, a.Owner, a.Label)
	fresh.one, fresh.more = g.one, g.more
	fresh.ticket, fresh.origin = s.ticket, originReissue
	s.startLease(m, fresh, m.rec.leaseLength(leaseMicros(a.Lease), micros(s.limits.DefaultLease)))
	s.addGrant(m, fresh)
	rec := s.mutable(m)
	rec.counters.renewals++
	rec.counters.heldTotal += s.now.sub(g.granted)
	s.stats.Renewed++
	s.schedule(m)
	return s.grantReply(fresh, false)
}

func (s *State) checkQueueLimits(m *sem, a *semaphore.Acquire) *semaphore.Error {
	inGroup, placesLeft := 0, s.limits.MaxWaiters
	if queue := m.queueOf(a.Group); queue != nil {
		inGroup = queue.Len()
	}
	if m.waiters != nil {
		placesLeft -= m.waiters.len()
	}
	limit := m.rec.settings.Value().MaxWaiters.Value
	if a.MaxWaiters > 0 && (limit == 0 || a.MaxWaiters < limit) {
		limit = a.MaxWaiters
	}
	if limit > 0 && int64(inGroup) >= limit {
		return semaphore.TooManyWaiters(limit)
	}
	if placesLeft < 1 {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the queue has reached --max-waiters (%d)", s.limits.MaxWaiters)
	}
	// Leave room for other groups, unless the semaphore does not use groups.
	if sc := m.rec.scheduler; sc != nil && (sc.multiTenant || sc.groupLimit > 0) && inGroup >= placesLeft {
		return semaphore.Errorf(semaphore.CodeQueueFull, "this group has %d waiters, its share of --max-waiters (%d)", inGroup, s.limits.MaxWaiters)
	}
	if s.stats.Waiters >= int64(s.limits.MaxWaitersAll) {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the total number of waiters has reached --max-waiters-all (%d)", s.limits.MaxWaitersAll)
	}
	return nil
}

// wait queues a request. absent may be nil.
func (s *State) wait(m *sem, a *semaphore.Acquire, arrival uint64, absent *absentee) semaphore.Reply {
	if err := s.checkQueueLimits(m, a); err != nil {
		return reject(err)
	}
	rec := s.mutable(m)
	rec.lastArrival = max(rec.lastArrival, arrival)
	w := &waiter{storedWaiter: storedWaiter{arrival: arrival, sortKey: m.vacantSortKey(arrival, a.Priority), permits: a.Permits, enqueued: s.now}}
	s.setRequest(w, a)
	s.enqueue(m, w)
	s.removeAbsentee(absent)
	s.evictAbsentees(m)
	s.grantWaiters(m) // a new first waiter can make its group ineligible, which unblocks the others
	return semaphore.Reply{Value: Queued{}}
}

// setRequest makes w wait on behalf of the current request.
func (s *State) setRequest(w *waiter, a *semaphore.Acquire) {
	w.setText(a.Holder, a.Group, a.Owner, a.Label)
	w.priority = a.Priority
	w.lease, w.defaultLease = leaseMicros(a.Lease), micros(s.limits.DefaultLease)
	w.end, w.graceEnd = s.now.add(micros(a.Wait)), 0
	w.ticket, w.generated = s.ticket, a.GeneratedHolder
}

// supersede gives a waiter's position to a newer request of the same holder. The newer priority counts.
func (s *State) supersede(m *sem, w *waiter, a *semaphore.Acquire) semaphore.Reply {
	if !a.NewToken && !matchesOwner(a.Owner, w.owner()) {
		return reject(semaphore.ErrHolderInUse)
	}
	if w.group() != a.Group {
		return reject(errOtherGroup)
	}
	if w.permits != a.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder is waiting for %d permits, not %d", w.permits, a.Permits))
	}
	if a.Wait <= 0 {
		return s.noPermit(m, a.Permits)
	}
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	s.notify(w, semaphore.Reply{Err: semaphore.ErrSuperseded})
	s.updateWaiter(m, w, func(w *waiter) {
		if w.priority != a.Priority {
			w.sortKey = m.vacantSortKey(w.arrival, a.Priority)
		}
		s.setRequest(w, a)
	})
	s.grantWaiters(m)
	return semaphore.Reply{Value: Queued{}}
}
