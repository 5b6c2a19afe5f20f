package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// disconnect marks the waiters of a lost process as disconnected. They keep their positions for the grace period,
// in which the process can send a Resume or the client can repeat its Acquire on another node.
//
// disconnect only sets deadlines. Expiry removes the waiters.
func (s *State) disconnect(process uint64, grace time.Duration) {
	for _, m := range s.queues.Values() {
		for _, w := range m.queued() {
			if w.ticket.Process != process || w.disconnected() {
				continue
			}
			graceEnd := s.now.add(max(0, micros(grace)))
			if w.generated {
				graceEnd = s.now // its client cannot return, because it does not know the holder ID
			}
			s.updateWaiter(m, w, func(w *waiter) { w.graceEnd = max(1, graceEnd) }) // 0 would mean connected
		}
		s.schedule(m)
	}
}

// resume continues a wait under its original ticket.
func (s *State) resume(q *Resume) semaphore.Reply {
	m := s.expireAndGet(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}

	if g := m.grants.find(q.Holder); g != nil {
		if !g.answers(q.Ticket) {
			return reject(semaphore.ErrSuperseded)
		}
		// The grant was made while the node was lost. The node can deliver it after all.
		s.updateGrant(m, g, func(g *grant) { g.revokeAt = 0 })
		s.schedule(m)
		return semaphore.Reply{Value: s.describe(g, q.Ticket)}
	}

	if w := m.waiter(q.Holder); w != nil {
		if w.ticket != q.Ticket {
			return reject(semaphore.ErrSuperseded)
		}
		s.updateWaiter(m, w, func(w *waiter) { w.graceEnd = 0 })
		s.schedule(m)
		return semaphore.Reply{Value: Queued{}}
	}

	if q.Wait <= 0 {
		return s.noPermit(m, q.Permits)
	}
	if !q.GeneratedHolder {
		// Another client may have canceled or released this holder, which a new wait would undo.
		return reject(semaphore.Uncertain(q.Holder))
	}
	s.ticket = q.Ticket
	return s.acquire(&q.Acquire)
}

// Lookup returns the outcome of an Acquire by its ticket, for a node that installed a snapshot instead of
// applying the request. The reply is a grant with its remaining lease, or Queued. found is false if the state
// has neither. If disconnected is true, the node must send a Resume before it relies on the reply.
//
// Lookup does not change the state.
func (s *State) Lookup(key, holder string, t semaphore.Ticket) (reply semaphore.Reply, found, disconnected bool) {
	m := s.byName[key]
	if m == nil {
		return semaphore.Reply{}, false, false
	}
	// The sweep may not have reached an expired grant yet.
	if g := m.grants.find(holder); g != nil && g.answers(t) && g.deadline() > s.now {
		return semaphore.Reply{Value: s.describe(g, t)}, true, g.revokeAt != 0
	}
	if w := m.waiter(holder); w != nil && w.ticket == t {
		return semaphore.Reply{Value: Queued{}}, true, w.disconnected()
	}
	return semaphore.Reply{}, false, false
}
