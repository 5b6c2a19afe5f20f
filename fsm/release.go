package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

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
	s.serve(m)
	return yes()
}

// revoke takes back a grant that was never told to its client, or whose client was told that the outcome
// is not known.
func (s *State) revoke(q *Revoke) semaphore.Reply {
	m, g := s.held(q.Key, q.Holder, 0)
	if g == nil || !g.answers(q.Ticket) {
		return no()
	}
	s.undoGrant(m, g)
	s.serve(m)
	return yes()
}

// renew sets a lease from now. Where MAXHOLD, set lower since the grant was made, leaves nothing of
// it, the lease ends now, as if it had run out: the answer 0 always means that nothing is held.
func (s *State) renew(q *semaphore.Renew) semaphore.Reply {
	m, g := s.held(q.Key, q.Holder, q.Token)
	if m == nil {
		return no()
	}
	if err := m.rec.checkLease(q.Lease); err != nil {
		return reject(err)
	}
	if g == nil {
		return no()
	}
	length := g.length
	if q.Lease != 0 {
		length = leaseMicros(q.Lease)
	}
	length = m.rec.capLease(length)
	end := m.rec.leaseEnd(g.granted, s.now, length)
	if end <= s.now {
		s.updateGrant(m, g, func(g *grant) { g.end = s.now })
		s.expireNext(m)
		return no()
	}
	s.updateGrant(m, g, func(g *grant) {
		markDelivered(g)
		g.length, g.end = length, end
	})
	s.mutable(m).counters.renewals++
	s.stats.Renewed++
	s.schedule(m)
	if !s.replies {
		return semaphore.Reply{}
	}
	return semaphore.Reply{Value: remainingMillis(end, s.now)}
}

// remainingMillis is what is left of a lease in milliseconds, -1 where it does not end. A live lease
// is never 0, which would mean that nothing is held.
func remainingMillis(end, now Time) semaphore.Number {
	if end == never {
		return -1
	}
	return max(1, semaphore.Number(end.sub(now)/int64(time.Millisecond/time.Microsecond)))
}

// held returns the semaphore, or nil, and the live grant of a holder under that token (0: whichever),
// or nil.
func (s *State) held(key, holder string, token int64) (*sem, *grant) {
	m := s.lookup(key)
	if m == nil {
		return nil, nil
	}
	g := m.grants.find(holder)
	if g != nil && token != 0 && g.token != token {
		return m, nil
	}
	return m, g
}

// cancel lets a holder's request leave the line, if ticket is nil or names that request. It is
// answered with no permit.
func (s *State) cancel(key, holder string, ticket *semaphore.Ticket) semaphore.Reply {
	m := s.lookup(key)
	if m == nil {
		return no()
	}
	w := m.waiter(holder)
	if w == nil || ticket != nil && w.ticket != *ticket {
		return no()
	}
	s.dequeue(m, w, s.now)
	s.notify(w, semaphore.Reply{})
	s.serve(m)
	return yes()
}
