package fsm

import "github.com/semserver/semserver/semaphore"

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
	if m.tooLarge(a.Permits) {
		return reject(tooMany(a.Permits, m.rec.capacity))
	}
	first := m.waiters == nil || absent != nil && a.Wait > 0 && absent.position < m.head().position
	if first && m.fits(a.Permits) {
		return s.grantNow(m, a, s.absent.remove(absent))
	}
	if a.Wait > 0 {
		return s.wait(m, a, absent)
	}
	s.mutable(m).counters.refused++
	s.stats.Refused++
	return semaphore.Reply{}
}

// checkAcquire rejects arguments that would corrupt the state. The server never sends them.
func checkAcquire(a *semaphore.Acquire) *semaphore.Error {
	if a.Permits < 1 || a.Permits > semaphore.MaxCapacity {
		return semaphore.Errorf(semaphore.CodeInvalid, "PERMITS must be 1 to %d, not %d", int64(semaphore.MaxCapacity), a.Permits)
	}
	if a.Lease < 0 && a.Lease != semaphore.Persist {
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE must not be negative")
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
	if a.Capacity > 0 && a.Permits > a.Capacity {
		return reject(tooMany(a.Permits, a.Capacity))
	}
	if err := s.checkSemaphoreLimit(); err != nil {
		return reject(err)
	}
	m := s.add(a.Key, a.Capacity, settings{idle: max(0, micros(s.limits.DefaultIdle))})
	m.rec.implicit = true
	m.rec.provisional = s.version >= versionSettledCapacity && !a.DefaultCapacity
	return s.acquire(a)
}

// grantNow grants without queueing. position is that of a returning holder, or 0.
func (s *State) grantNow(m *sem, a *semaphore.Acquire, position uint64) semaphore.Reply {
	g := newGrant(a.Holder, a.Label)
	g.ticket = s.ticket
	s.issue(m, g, a.Permits, m.rec.leaseLength(leaseMicros(a.Lease), micros(s.limits.DefaultLease)))
	s.mutable(m).counters.grantsImmediate++
	s.schedule(m)
	reply := s.grantReply(g, false)
	if granted, ok := reply.Value.(*semaphore.Grant); ok {
		granted.Position = position
	}
	return reply
}

// reacquire answers a holder that already has a grant. It replays the grant, or reissues it for FRESH.
func (s *State) reacquire(m *sem, g *grant, a *semaphore.Acquire) semaphore.Reply {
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
	fresh := newGrant(a.Holder, a.Label)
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

func (s *State) checkQueueLimits(m *sem) *semaphore.Error {
	if m.waiters != nil && m.rec.queue.Len() >= s.limits.MaxWaiters || s.limits.MaxWaiters < 1 {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the queue has reached --max-waiters (%d)", s.limits.MaxWaiters)
	}
	if s.stats.Waiters >= int64(s.limits.MaxWaitersAll) {
		return semaphore.Errorf(semaphore.CodeQueueFull, "the total number of waiters has reached --max-waiters-all (%d)", s.limits.MaxWaitersAll)
	}
	return nil
}

// wait appends a request to the queue, or returns an absent holder to its position.
func (s *State) wait(m *sem, a *semaphore.Acquire, absent *absentee) semaphore.Reply {
	if err := s.checkQueueLimits(m); err != nil {
		return reject(err)
	}
	position := s.absent.remove(absent)
	if position == 0 || m.occupied(position) { // the state cannot verify the position in a Revoke
		s.mutable(m).enqueued++
		position = m.rec.enqueued
	}
	w := &waiter{
		text: concat(a.Holder, a.Label), holderSize: uint16(len(a.Holder)),
		position: position, permits: a.Permits, enqueued: s.now,
	}
	s.setRequest(w, a)
	s.enqueue(m, w)
	s.evictAbsentees(m)
	s.schedule(m)
	return semaphore.Reply{Value: Queued{}}
}

// setRequest makes w wait on behalf of the current request.
func (s *State) setRequest(w *waiter, a *semaphore.Acquire) {
	w.lease, w.defaultLease = leaseMicros(a.Lease), micros(s.limits.DefaultLease)
	w.end, w.graceEnd = s.now.add(micros(a.Wait)), 0
	w.ticket, w.generated = s.ticket, a.GeneratedHolder
}

// supersede gives a waiter's position to a newer request of the same holder.
func (s *State) supersede(m *sem, w *waiter, a *semaphore.Acquire) semaphore.Reply {
	if w.permits != a.Permits {
		return reject(semaphore.Errorf(semaphore.CodeConflict,
			"this holder is waiting for %d permits, not %d", w.permits, a.Permits))
	}
	if a.Wait <= 0 {
		return semaphore.Reply{}
	}
	if err := m.rec.checkLease(a.Lease); err != nil {
		return reject(err)
	}
	s.notify(w, semaphore.Reply{Err: semaphore.ErrSuperseded})
	s.updateWaiter(m, w, func(w *waiter) {
		w.text = concat(a.Holder, a.Label)
		s.setRequest(w, a)
	})
	s.schedule(m)
	return semaphore.Reply{Value: Queued{}}
}
