package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// disconnect marks the waiters of a lost process as disconnected. They keep their positions for the grace period,
// in which the process can send a Resume or the client can repeat its Acquire on another node.
//
// disconnect only sets deadlines. The sweep removes the waiters when those have passed.
func (s *State) disconnect(process uint64, grace time.Duration) {
	for _, sem := range s.queues.Values() {
		for _, w := range sem.queued() {
			if w.ticket.Process != process || w.disconnected() {
				continue
			}
			graceEnd := s.now.add(max(0, micros(grace)))
			if w.generated {
				graceEnd = s.now // its client cannot return, because it does not know the holder ID
			}
			s.updateWaiter(sem, w, func(w *waiter) { w.graceEnd = max(1, graceEnd) }) // 0 would mean connected
		}
		s.schedule(sem)
	}
}

// resume continues a wait under its original ticket.
func (s *State) resume(req *Resume) semaphore.Reply {
	sem := s.expireAndGet(req.Key)
	if sem == nil {
		return reject(semaphore.ErrNoSemaphore)
	}

	if g := sem.grants.find(req.Holder); g != nil {
		if !g.answers(req.Ticket) {
			return reject(semaphore.ErrSuperseded)
		}
		// The grant was made while the node was lost. The node is back and can deliver it, so cancel the revocation.
		s.updateGrant(sem, g, func(g *grant) { g.revokeAt = 0 })
		s.schedule(sem)
		return semaphore.Reply{Value: s.describe(g, req.Ticket)}
	}

	if w := sem.waiter(req.Holder); w != nil {
		if w.ticket != req.Ticket {
			return reject(semaphore.ErrSuperseded)
		}
		s.updateWaiter(sem, w, func(w *waiter) { w.graceEnd = 0 })
		s.schedule(sem)
		return semaphore.Reply{Value: Queued{}}
	}

	// The holder neither holds nor waits, so its wait or its grant has ended while the node was lost.
	if req.Wait <= 0 {
		return s.noPermit(sem, req.Permits)
	}
	if !req.GeneratedHolder {
		// The client knows the holder ID, so it may have canceled or released through another node. Queueing the
		// request again would undo that.
		return reject(semaphore.Uncertain(req.Holder))
	}
	s.ticket = req.Ticket
	return s.acquire(&req.Acquire)
}

// Lookup returns the outcome of an Acquire by its ticket. A node needs it after installing a snapshot, because it then
// has not seen the replies and events of the entries that the snapshot replaces.
//
// The reply is a grant with its remaining lease, or Queued. found is false if the state has neither. disconnected is
// true if the process was declared lost. The node must then send a Resume before it relies on the reply.
//
// Lookup does not change the state.
func (s *State) Lookup(key, holder string, t semaphore.Ticket) (reply semaphore.Reply, found, disconnected bool) {
	sem := s.byName[key]
	if sem == nil {
		return semaphore.Reply{}, false, false
	}
	// The sweep may not have reached an expired grant yet.
	if g := sem.grants.find(holder); g != nil && g.answers(t) && g.deadline() > s.now {
		return semaphore.Reply{Value: s.describe(g, t)}, true, g.revokeAt != 0
	}
	if w := sem.waiter(holder); w != nil && w.ticket == t {
		return semaphore.Reply{Value: Queued{}}, true, w.disconnected()
	}
	return semaphore.Reply{}, false, false
}
