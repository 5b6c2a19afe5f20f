package fsm

import (
	"slices"

	"github.com/semserver/semserver/semaphore"
)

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
	m := s.expireAndGet(q.Key)
	if m == nil {
		if err := s.checkSemaphoreLimit(); err != nil {
			return reject(err)
		}
		s.setPolicy(s.add(q.Key, q.Capacity, given), q.Settings)
		s.lastToken = max(s.lastToken, q.MinToken)
		return semaphore.Reply{}
	}
	if !q.IfAbsent && !m.rec.matches(q) {
		return reject(m.rec.conflict(q))
	}
	s.lastToken = max(s.lastToken, q.MinToken)
	if m.rec.implicit {
		s.confirm(m, q.Settings)
		s.schedule(m)
	}
	return semaphore.Reply{}
}

// confirm settles the capacity of an implicit semaphore, and replaces its default IDLE with the given one, if any.
func (s *State) confirm(m *sem, given semaphore.Settings) {
	rec := s.mutable(m)
	rec.implicit, rec.provisional = false, false
	rec.settings.idle, rec.unusedSince = micros(given.Idle.Value), s.now
}

// matches reports whether the semaphore is as q describes it. It ignores the IDLE of an implicit semaphore,
// which is only a default.
func (r *record) matches(q *semaphore.Create) bool {
	given := q.Settings
	if r.implicit {
		given.Idle = semaphore.OptionalDuration{}
	}
	same, err := r.settings.merge(given)
	return err == nil && same == r.settings && r.policy().merge(given) == r.policy() && q.Capacity == r.capacity
}

func (r *record) conflict(q *semaphore.Create) *semaphore.Error {
	stored := r.publicSettings()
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
