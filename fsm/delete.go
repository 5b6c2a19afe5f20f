package fsm

import (
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// delete removes a semaphore and rejects its waiters.
func (s *State) delete(q *semaphore.Delete) semaphore.Reply {
	m := s.expireAndGet(q.Key)
	if m == nil {
		return no()
	}
	if !q.Force && m.grants.len() > 0 {
		return reject(semaphore.ErrInUse)
	}
	// The queue is dropped as a whole, which is much faster than taking out one waiter at a time.
	waiters := m.queued()
	s.events = slices.Grow(s.events, len(waiters))
	for _, w := range waiters {
		s.notify(w, semaphore.Reply{Err: semaphore.ErrNoSemaphore})
	}
	list(m.rec.grants.Ascend, 0, semaphore.MaxCount, func(g *grant) { s.reportExpired(m, g, true) })
	s.remove(m)
	return yes()
}
