package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// disconnect marks the waiters that came through a lost node. They keep their place until the grace (in
// nanoseconds) is over; those whose id was made by the server leave at once, for no client can ask again
// under it.
func (s *State) disconnect(process uint64, grace int64) {
	if s.waiting[process] == 0 {
		return
	}
	until := s.now.add(max(1, micros(time.Duration(grace))))
	var lines []*sem
	s.queues.Scan(func(_ uint64, m *sem) bool {
		lines = append(lines, m)
		return true
	})
	for _, m := range lines {
		s.disconnectIn(m, process, until)
	}
}

func (s *State) disconnectIn(m *sem, process uint64, until Time) {
	var lost []*waiter
	m.rec.queue.Scan(func(_ uint64, w *waiter) bool {
		if w.ticket.Process == process && !w.disconnected() {
			lost = append(lost, w)
		}
		return true
	})
	if len(lost) == 0 {
		return
	}
	for _, w := range lost {
		if w.generated {
			s.dequeue(m, w, s.now)
			continue
		}
		s.updateWaiter(m, w, func(w *waiter) { w.graceEnd = until })
	}
	// Those behind who left are served after what is overdue, which may serve them already.
	if m.waiters != nil {
		s.unfinished(m)
	}
	s.schedule(m)
}

// resume asks again for what a lost node's client waited for. The node itself does so when it was given
// up although it lives: its client never left. Where neither the place nor the grant is there any more,
// somebody may have cancelled it, so it does not enter the line anew, unless nobody else knows its id.
func (s *State) resume(q *Resume) semaphore.Reply {
	m := s.lookup(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	if g := m.live(q.Holder, s.now); g != nil {
		return s.reclaim(m, g, q)
	}
	w := m.waiter(q.Holder)
	gone := w == nil || w.deadline() <= s.now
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
