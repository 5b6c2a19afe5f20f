package fsm

import "github.com/semserver/semserver/semaphore"

// delete removes a semaphore and rejects its waiters.
func (s *State) delete(q *semaphore.Delete) semaphore.Reply {
	m := s.expireAndGet(q.Key)
	if m == nil {
		return no()
	}
	if !q.Force && m.grants.len() > 0 {
		return reject(semaphore.ErrInUse)
	}
	for _, w := range m.queued() {
		s.dequeue(m, w, s.now)
		s.notify(w, semaphore.Reply{Err: semaphore.ErrNoSemaphore})
	}
	list(m.rec.grants.Ascend, 0, semaphore.MaxCount, func(g *grant) { s.reportExpired(m, g, true) })
	s.remove(m)
	return yes()
}
