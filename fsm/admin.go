package fsm

import "github.com/semserver/semserver/semaphore"

// create creates a semaphore, or confirms that it exists as requested. An implicit one becomes permanent.
func (s *State) create(q *semaphore.Create) semaphore.Reply {
	if err := checkCapacity(q.Capacity); err != nil {
		return reject(err)
	}
	if q.MinToken < 0 || q.MinToken > semaphore.MaxMinToken {
		return reject(semaphore.Errorf(semaphore.CodeInvalid, "MINTOKEN must be 0 to %d, not %d", int64(semaphore.MaxMinToken), q.MinToken))
	}
	given, err := settings{}.merge(q.Settings)
	if err != nil {
		return reject(err)
	}
	m := s.lookup(q.Key)
	if m == nil {
		if err := s.checkSemaphoreLimit(); err != nil {
			return reject(err)
		}
		s.add(q.Key, q.Capacity, given)
		s.lastToken = max(s.lastToken, q.MinToken)
		return semaphore.Reply{}
	}
	if !q.IfAbsent && !m.rec.matches(q) {
		return reject(m.rec.conflict(q))
	}
	s.lastToken = max(s.lastToken, q.MinToken)
	if m.rec.implicit {
		rec := s.mutable(m)
		rec.implicit, rec.settings.idle, rec.unusedSince = false, given.idle, s.now
		s.schedule(m)
	}
	return semaphore.Reply{}
}

// matches reports whether the semaphore is as q describes it. It ignores the IDLE of an implicit semaphore,
// which is only a default.
func (r *record) matches(q *semaphore.Create) bool {
	given := q.Settings
	if r.implicit {
		given.Idle = semaphore.OptionalDuration{}
	}
	same, err := r.settings.merge(given)
	return err == nil && same == r.settings && q.Capacity == r.capacity
}

func (r *record) conflict(q *semaphore.Create) *semaphore.Error {
	stored := r.settings.public()
	if r.implicit {
		stored.Idle = q.Settings.Idle
	}
	return q.Conflict(r.capacity, stored)
}

func (s *State) checkSemaphoreLimit() *semaphore.Error {
	if len(s.byName) < s.limits.MaxSemaphores {
		return nil
	}
	return semaphore.Errorf(semaphore.CodeInvalid, "there are %d semaphores, and --max-semaphores is %d", len(s.byName), s.limits.MaxSemaphores)
}

// resize changes the capacity and the given settings. Holders keep their permits.
func (s *State) resize(q *semaphore.Resize) semaphore.Reply {
	if err := checkCapacity(q.Capacity); err != nil {
		return reject(err)
	}
	m := s.lookup(q.Key)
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
	if q.Settings.Idle.Set {
		// Restart the idle time, or a new IDLE could remove the semaphore immediately.
		rec.unusedSince = s.now
	}
	if q.Capacity < before || before == 0 {
		s.rejectTooLarge(m)
	}
	s.serve(m)
	return semaphore.Reply{Value: m.usage()}
}

// delete removes a semaphore and rejects its waiters.
func (s *State) delete(q *semaphore.Delete) semaphore.Reply {
	m := s.lookup(q.Key)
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
	s.remove(m)
	return yes()
}
