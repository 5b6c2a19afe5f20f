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
	before := rec.capacity
	rec.capacity, rec.settings = q.Capacity, changed
	if rec.implicit && s.version >= versionSettledCapacity {
		s.confirm(m, q.Settings)
	}
	if q.Settings.Idle.Set {
		// Restart the idle time, or a new IDLE could remove the semaphore immediately.
		rec.unusedSince = s.now
	}
	if q.Capacity < before || before == 0 {
		s.rejectTooLarge(m)
	}
	s.grantWaiters(m)
	return semaphore.Reply{Value: m.usage()}
}
