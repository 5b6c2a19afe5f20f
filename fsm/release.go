package fsm

import "github.com/semserver/semserver/semaphore"

func (s *State) release(q *semaphore.Release) semaphore.Reply {
	m, g := s.held(q.Key, q.Holder, q.Token)
	if g == nil {
		return no()
	}
	s.removeGrant(m, g)
	m.slots.put(g.slots())
	rec := s.mutable(m)
	rec.counters.releases++
	rec.counters.heldTotal += s.now.sub(g.granted)
	s.stats.Released++
	s.grantWaiters(m)
	return yes()
}

func (s *State) revoke(q *Revoke) semaphore.Reply {
	m, g := s.held(q.Key, q.Holder, 0)
	if g == nil || !g.answers(q.Ticket) {
		return no()
	}
	s.undoGrant(m, g)
	s.grantWaiters(m)
	return yes()
}

// cancel removes a holder's waiter and answers it with nil. If ticket is not nil, it must match.
func (s *State) cancel(key, holder string, ticket *semaphore.Ticket) semaphore.Reply {
	m := s.expireAndGet(key)
	if m == nil {
		return no()
	}
	w := m.waiter(holder)
	if w == nil || ticket != nil && w.ticket != *ticket {
		return no()
	}
	s.dequeue(m, w, s.now)
	s.notify(w, semaphore.Reply{})
	s.grantWaiters(m)
	return yes()
}
