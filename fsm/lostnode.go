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

// resume continues a wait under its original ticket. If both the waiter and its grant are gone, another
// client may have cancelled or released it. The request then starts again only if no client knows its holder
// ID.
func (s *State) resume(q *Resume) semaphore.Reply {
	m := s.expireAndGet(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	g, w := m.grants.find(q.Holder), m.waiter(q.Holder)
	switch {
	case g != nil && g.answers(q.Ticket):
		s.updateGrant(m, g, func(g *grant) { g.revokeAt = 0 })
		s.schedule(m)
		return semaphore.Reply{Value: s.describe(m.grants.find(q.Holder), q.Ticket, false)}
	case w != nil && w.ticket == q.Ticket:
		s.updateWaiter(m, w, func(w *waiter) { w.graceEnd = 0 })
		s.schedule(m)
		return semaphore.Reply{Value: Queued{}}
	case g != nil || w != nil:
		return reject(semaphore.ErrSuperseded)
	case q.Wait <= 0:
		return s.noPermit(m, q.Permits)
	case q.GeneratedHolder:
		s.ticket = q.Ticket
		return s.acquire(&q.Acquire)
	}
	return reject(semaphore.Uncertain(q.Holder))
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
	if g := m.grants.find(holder); g != nil && g.answers(t) && g.deadline() > s.now {
		return semaphore.Reply{Value: s.describe(g, t, false)}, true, g.revokeAt != 0
	}
	if w := m.waiter(holder); w != nil && w.ticket == t {
		return semaphore.Reply{Value: Queued{}}, true, w.disconnected()
	}
	return semaphore.Reply{}, false, false
}
