package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// disconnect marks the waiters of a process as disconnected. They keep their positions for the grace period,
// in which the process can send a Resume or the client can repeat its Acquire on another node. A waiter with a
// generated holder ID gets no grace period, because its client does not know the ID.
//
// disconnect only sets deadlines. Expiry removes the waiters.
func (s *State) disconnect(process uint64, grace time.Duration) {
	for _, m := range s.queues.Values() {
		for _, w := range m.queued() {
			if w.ticket.Process != process || w.disconnected() {
				continue
			}
			end := s.now
			if !w.generated {
				end = end.add(max(0, micros(grace)))
			}
			s.updateWaiter(m, w, func(w *waiter) { w.graceEnd = max(1, end) }) // 0 means connected
		}
		s.schedule(m)
	}
}

// resume asks again for what a lost node's client waited for. The node itself does so when it was given
// up although it lives: its client never left. Where neither the place nor the grant is there any more,
// somebody may have cancelled it, so it does not enter the line anew, unless nobody else knows its id.
func (s *State) resume(q *Resume) semaphore.Reply {
	m := s.lookup(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	if g := m.grants.find(q.Holder); g != nil {
		return s.reclaim(m, g, q)
	}
	w := m.waiter(q.Holder)
	gone := w == nil
	switch {
	case gone && q.Wait <= 0:
		return semaphore.Reply{}
	case gone && q.GeneratedHolder:
		return s.acquire(&q.Acquire)
	case gone:
		return reject(semaphore.Uncertain(q.Holder))
	case !q.owns(w.ticket, s.ticket):
		return reject(semaphore.ErrSuperseded)
	case q.Wait > 0:
		return s.supersede(m, w, &q.Acquire)
	}
	s.cancel(q.Key, q.Holder, &w.ticket)
	return semaphore.Reply{}
}

// reclaim tells of a grant that was made before its node could ask again.
func (s *State) reclaim(m *sem, g *grant, q *Resume) semaphore.Reply {
	if !q.owns(g.ticket, s.ticket) {
		return reject(semaphore.ErrSuperseded)
	}
	s.updateGrant(m, g, func(g *grant) { g.ticket, g.revokeAt = s.ticket, 0 })
	s.schedule(m)
	return s.grantReply(m.grants.find(q.Holder), false)
}

// owns reports whether a ticket is that of the request that is repeated, by whoever has the ticket now.
func (q *Resume) owns(t, now semaphore.Ticket) bool {
	if q.Ticket == (semaphore.Ticket{}) {
		return t.Process == now.Process
	}
	return t == q.Ticket
}
