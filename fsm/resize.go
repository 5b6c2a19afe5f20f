package fsm

import "github.com/semserver/semserver/semaphore"

// resize changes the capacity and the given settings. Holders keep their permits.
func (s *State) resize(q *semaphore.Resize) semaphore.Reply {
	if err := checkCapacity(q.Capacity); err != nil {
		return reject(err)
	}
	m := s.expireAndGet(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	changed, err := m.rec.settings.merge(q.Settings)
	if err != nil {
		return reject(err)
	}
	rec := s.mutable(m)
	before, policyBefore := rec.capacity, rec.policy()
	rec.capacity, rec.settings = q.Capacity, changed
	s.setPolicy(m, q.Settings)
	if rec.implicit {
		s.confirm(m, q.Settings)
	}
	if q.Settings.Idle.Set || q.Settings.Rate.Set {
		// Restart the idle time, or a new IDLE or a shorter period could remove the semaphore immediately.
		rec.unusedSince = s.now
	}
	if q.Capacity < before || before == 0 || rec.policy() != policyBefore {
		s.rejectTooLarge(m, m.queued())
	}
	s.grantWaiters(m)
	return semaphore.Reply{Value: m.usage()}
}
