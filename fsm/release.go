package fsm

import "github.com/semserver/semserver/semaphore"

// release ends a grant, and passes its permits on to the waiters.
func (s *State) release(q *semaphore.Release) semaphore.Reply {
	m, g := s.findGrant(q.Key, q.Holder, q.Token)
	if g == nil || !matchesOwner(q.Owner, g.owner()) {
		return no()
	}
	s.removeGrant(m, g)
	s.free(m, g.group(), g.slots())

	rec := s.mutable(m)
	rec.counters.releases++
	rec.counters.heldTotal += s.now.sub(g.granted)
	s.stats.Released++
	s.grantWaiters(m)

	reply := yes()
	if q.Token == 0 && s.wantReplies {
		// Without a token, the sender may not be the holder. The event log then says whose grant it was.
		reply.Released = &semaphore.Released{Token: g.token, Label: g.label()}
	}
	return reply
}

// revoke undoes a grant that never reached its client.
func (s *State) revoke(q *Revoke) semaphore.Reply {
	m, g := s.findGrant(q.Key, q.Holder, 0)
	if g == nil || !g.answers(q.Ticket) {
		return no()
	}
	s.makeAbsent(m, q.Holder, g.group(), g.owner(), q.Arrival)
	s.undoGrant(m, g)
	s.grantWaiters(m)
	return yes()
}

// cancel ends the wait of a holder, or drops the position of an absent one.
func (s *State) cancel(q *semaphore.Cancel) semaphore.Reply {
	m, w := s.findWaiter(q.Key, q.Holder)
	if w != nil && matchesOwner(q.Owner, w.owner()) {
		s.cancelWaiter(m, w)
		return yes()
	}
	if a := s.absent.find(q.Key, q.Holder); a != nil && matchesOwner(q.Owner, a.owner) {
		s.removeAbsentee(a)
	}
	return no()
}

// cancelWait ends the wait with the given ticket, unless it has ended already.
func (s *State) cancelWait(q *CancelWait) semaphore.Reply {
	// Leave a wait whose time is up to the sweep. Nodes cancel all overdue waits, and the first such request would
	// otherwise expire a whole queue with a common deadline in one entry.
	if !s.waitsInTime(q.Key, q.Holder, q.Ticket) {
		return no()
	}

	// Expiry can still grant the waiter its permits.
	m, w := s.findWaiter(q.Key, q.Holder)
	if w == nil {
		return no()
	}

	// The holder becomes absent before it leaves the queue, so that its group keeps its turn.
	if q.KeepPosition && !w.generated {
		s.makeAbsent(m, q.Holder, w.group(), w.owner(), w.arrival)
	}
	s.cancelWaiter(m, w)
	return yes()
}

// waitsInTime reports whether a request is queued and its deadline has not passed. It expires nothing.
func (s *State) waitsInTime(key, holder string, t semaphore.Ticket) bool {
	m := s.byName[key]
	if m == nil {
		return false
	}
	w := m.waiter(holder)
	return w != nil && w.ticket == t && w.deadline() > s.now
}

// cancelWaiter removes a waiter and answers it with nil.
func (s *State) cancelWaiter(m *sem, w *waiter) {
	s.dequeue(m, w, s.now)
	s.notify(w, s.noPermit(m, w.permits))
	s.grantWaiters(m) // it may have blocked smaller requests
}
