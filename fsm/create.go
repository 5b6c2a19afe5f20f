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
	settings := semaphore.Settings{}.With(q.Settings)
	if err := checkSettings(settings); err != nil {
		return reject(err)
	}

	m := s.expireAndGet(q.Key)
	if m == nil {
		if err := s.checkSemaphoreLimit(); err != nil {
			return reject(err)
		}
		s.add(q.Key, q.Capacity, settings)
		s.lastToken = max(s.lastToken, q.MinToken)
		return semaphore.Reply{}
	}

	if !q.IfAbsent {
		if err := m.rec.checkMatches(q); err != nil {
			return reject(err)
		}
	}
	s.lastToken = max(s.lastToken, q.MinToken)
	if m.rec.implicit {
		s.confirm(m, q.Settings.Idle)
		s.schedule(m)
	}
	return semaphore.Reply{}
}

func (s *State) checkSemaphoreLimit() *semaphore.Error {
	if len(s.byName) < s.limits.MaxSemaphores {
		return nil
	}
	return semaphore.Errorf(semaphore.CodeInvalid, "there are %d semaphores, and --max-semaphores is %d", len(s.byName), s.limits.MaxSemaphores)
}

// checkMatches returns a conflict unless the semaphore is as q describes it.
func (r *record) checkMatches(q *semaphore.Create) *semaphore.Error {
	stored := r.settings.Value()
	if r.implicit {
		// Its IDLE is only a default, which q may replace.
		stored = stored.With(semaphore.Settings{Idle: q.Settings.Idle})
	}
	if q.Capacity == r.capacity && stored.With(q.Settings) == stored {
		return nil
	}
	return q.Conflict(r.capacity, stored)
}

// confirm makes a semaphore that an Acquire has created as permanent as one from SEM.CREATE. It replaces the default
// IDLE by idle, which may be unset.
func (s *State) confirm(m *sem, idle semaphore.OptionalDuration) {
	rec := s.mutable(m)
	rec.implicit = false
	rec.provisional = false
	rec.unusedSince = s.now

	settings := rec.settings.Value()
	settings.Idle = semaphore.OptionalDuration{}
	s.setSettings(m, settings.With(semaphore.Settings{Idle: idle}))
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
	settings := m.rec.settings.Value().With(q.Settings)
	if err := checkSettings(settings); err != nil {
		return reject(err)
	}

	// A waiter may now ask for more than it can ever get. That includes a raise from capacity 0, which accepts
	// waiters of any size.
	limitsMayBeLower := q.Capacity < m.rec.capacity || m.rec.capacity == 0 || policyOf(settings) != m.rec.policy()

	rec := s.mutable(m)
	rec.capacity = q.Capacity
	s.setSettings(m, settings)
	if rec.implicit {
		s.confirm(m, q.Settings.Idle)
	}
	if q.Settings.Idle.Set || q.Settings.Rate.Set {
		// Restart the idle time, or a new IDLE or a shorter period could remove the semaphore immediately.
		rec.unusedSince = s.now
	}

	if limitsMayBeLower {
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
		s.notify(w, reject(semaphore.ErrNoSemaphore))
	}

	// Report only the first page of grants, so that one request cannot flood the event log.
	list(m.rec.ascendGrants, 0, semaphore.MaxCount, func(g *grant) { s.reportExpired(m, g, true) })
	s.remove(m)
	return yes()
}
