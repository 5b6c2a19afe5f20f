package fsm

import (
	"cmp"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// create creates a semaphore, or checks that the existing one matches the request. It confirms an implicit semaphore.
func (s *State) create(req *semaphore.Create) semaphore.Reply {
	if err := checkCapacity(req.Capacity); err != nil {
		return reject(err)
	}
	if req.MinToken < 0 || req.MinToken > semaphore.MaxMinToken {
		return reject(semaphore.Errorf(semaphore.CodeInvalid, "MINTOKEN must be 0 to %d, not %d", int64(semaphore.MaxMinToken), req.MinToken))
	}
	settings := semaphore.Settings{}.With(req.Settings)
	if err := checkSettings(settings); err != nil {
		return reject(err)
	}

	sem := s.expireAndGet(req.Key)
	if sem == nil {
		if err := s.checkRoomToAdd(req.Key, settings); err != nil {
			return reject(err)
		}
		created := s.add(req.Key, req.Capacity, settings)
		s.report(semaphore.Change{Kind: semaphore.ChangeCreated, Key: req.Key, User: req.User, After: created.setup()})
		s.lastToken = max(s.lastToken, req.MinToken)
		return semaphore.Reply{}
	}

	if !req.IfAbsent {
		if err := sem.checkMatches(req); err != nil {
			return reject(err)
		}
	}
	s.lastToken = max(s.lastToken, req.MinToken)

	// With IFABSENT, the request may name another capacity than the clients'. No operator has chosen theirs then.
	setsCapacity := sem.rec.fromClients && req.Capacity == sem.capacity()
	if !setsCapacity && !sem.rec.implicit {
		return semaphore.Reply{}
	}

	before := sem.setup()
	if setsCapacity {
		s.setCapacity(sem, req.Capacity)
		s.startReview(sem)
	}
	if sem.rec.implicit {
		s.confirm(sem, req.Settings.Idle)
	}
	s.revise(sem)
	s.reportSetup(semaphore.Change{Kind: semaphore.ChangeResized, Key: req.Key, User: req.User, Before: before, After: sem.setup()})
	s.grantWaiters(sem)
	return semaphore.Reply{}
}

// checkRoomToAdd rejects a new semaphore that would exceed the number of semaphores or the quota.
func (s *State) checkRoomToAdd(key string, settings semaphore.Settings) *semaphore.Error {
	if s.byName.len() < s.limits.MaxSemaphores {
		return s.checkMemory(sizeOfSemaphore(key) + growthForSettings(nil, settings))
	}
	return semaphore.Errorf(semaphore.CodeInvalid,
		"there are %d semaphores, and --max-semaphores is %d; a template with idle deletes unused ones sooner", s.byName.len(), s.limits.MaxSemaphores)
}

// checkMatches returns a conflict unless the semaphore is as req describes it.
func (sem *semState) checkMatches(req *semaphore.Create) *semaphore.Error {
	stored := sem.rec.settings.Value()
	if sem.rec.implicit {
		// The IDLE of an implicit semaphore is only a default, so a different IDLE in req is no conflict.
		stored = stored.With(semaphore.Settings{Idle: req.Settings.Idle})
	}
	if req.Capacity == sem.capacity() && stored.With(req.Settings) == stored {
		return nil
	}
	return req.Conflict(sem.capacity(), stored)
}

// confirm is for an implicit semaphore that an operator has changed. It replaces the default IDLE, which would delete
// that change, by idle. If idle is unset, the semaphore is never removed for being unused.
func (s *State) confirm(sem *semState, idle semaphore.OptionalDuration) {
	rec := s.mutable(sem)
	rec.implicit = false
	rec.unusedSince = s.now

	settings := rec.settings.Value()
	settings.Idle = semaphore.OptionalDuration{}
	s.setSettings(sem, settings.With(semaphore.Settings{Idle: idle}))
}

// nextRevision draws a revision. Like a token, it follows the wall clock, so it does not repeat even in a cluster that
// has lost its data. It has a counter of its own, which MINTOKEN cannot put ahead of the clock.
func (s *State) nextRevision() int64 {
	s.lastRevision = max(s.lastRevision+1, s.wall)
	return s.lastRevision
}

// revise records that a change of sem was accepted. A copy of that change, or of an earlier one, can then no longer
// pass findToChange.
func (s *State) revise(sem *semState) { s.mutable(sem).revision = s.nextRevision() }

// findToChange returns the semaphore for a request that expects a revision. 0 matches any.
func (s *State) findToChange(key string, revision int64) (*semState, *semaphore.Error) {
	sem := s.expireAndGet(key)
	if sem == nil {
		return nil, semaphore.ErrNoSemaphoreToChange
	}
	if revision != 0 && revision != sem.rec.revision {
		return nil, semaphore.ErrRevision
	}
	return sem, nil
}

// withTemplate makes an operator's change. If the semaphore is missing, and template is not nil, it creates that first.
// capacity is the change's own.
func (s *State) withTemplate(key string, template *semaphore.Template, capacity semaphore.OptionalInt, change func() semaphore.Reply) semaphore.Reply {
	if template == nil || s.expireAndGet(key) != nil {
		return change()
	}
	if err := cmp.Or(template.Check(), checkCapacity(capacity.Value)); err != nil {
		return reject(err)
	}
	sem, err := s.createImplicit(&semaphore.Acquire{Key: key, Create: capacity.Set, Capacity: capacity.Value}, template)
	if err != nil {
		return reject(err)
	}

	reply := change()
	if reply.Err != nil {
		s.remove(sem) // a rejected request changes nothing
	}
	return reply
}

// resize changes the capacity and the settings that are given. Holders keep their permits.
func (s *State) resize(req *semaphore.Resize) semaphore.Reply {
	if err := checkCapacity(req.Capacity.Value); err != nil {
		return reject(err)
	}
	sem, err := s.findToChange(req.Key, req.IfRevision)
	if err != nil {
		return reject(err)
	}
	settings := sem.rec.settings.Value().With(req.Settings)
	if err := checkSettings(settings); err != nil {
		return reject(err)
	}
	if err := s.checkMemory(growthForSettings(sem, settings)); err != nil {
		return reject(err)
	}

	// If a limit goes down, a waiter may be asking for more than it can ever get, and must be rejected.
	policyChanges := policyOf(settings) != sem.rec.policy()
	capacityMayBeLower := false

	before := sem.setup()
	rec := s.mutable(sem)
	switch {
	case req.Capacity.Set:
		capacityMayBeLower = s.setCapacity(sem, req.Capacity.Value)
	case req.Reset && !rec.fromClients:
		s.resetCapacity(sem)
		capacityMayBeLower = true
	}
	s.setSettings(sem, settings)
	s.revise(sem)
	onlyResets := req.Reset && req.Settings == semaphore.Settings{}
	if rec.implicit && !onlyResets {
		s.confirm(sem, req.Settings.Idle)
	}
	setsBucket := req.Settings.Rate.Set || req.Settings.Budget.Set || req.Settings.GroupRate.Set || req.Settings.GroupBudget.Set
	if req.Settings.Idle.Set || setsBucket {
		// Restart the idle time. Otherwise the semaphore could be removed immediately: by a new IDLE that has already
		// passed, or because a faster bucket no longer delays the removal (see nextDeadline).
		rec.unusedSince = s.now
	}
	s.reportSetup(semaphore.Change{Kind: semaphore.ChangeResized, Key: req.Key, User: req.User, Before: before, After: sem.setup()})

	if capacityMayBeLower || policyChanges {
		s.startReview(sem)
	}
	s.grantWaiters(sem)
	return semaphore.Reply{Value: sem.usage()}
}

// reconcile has nothing to repair, because free permits are computed and not stored. Nor are there keys to adopt.
func (s *State) reconcile(req *semaphore.Reconcile) semaphore.Reply {
	if s.expireAndGet(req.Key) == nil {
		return reject(semaphore.ErrNoSemaphoreToChange)
	}
	return semaphore.Reply{Value: semaphore.Number(0)}
}

// delete removes a semaphore and rejects its waiters.
func (s *State) delete(req *semaphore.Delete) semaphore.Reply {
	sem := s.expireAndGet(req.Key)
	if sem == nil {
		return no()
	}
	if !req.Force && sem.grants.len() > 0 {
		return reject(semaphore.ErrInUse)
	}

	// Report only the first grants, so that a request cannot flood the event log.
	list(sem.rec.grants.ascend, 0, s.steps, func(g *grant) {
		s.steps--
		expiry := s.describeExpiry(sem, g)
		expiry.Deleted = true
		s.result.Expired = append(s.result.Expired, expiry)
	})

	s.rejectAll(sem)
	s.remove(sem)
	s.report(semaphore.Change{Kind: semaphore.ChangeDeleted, Key: req.Key, User: req.User})
	return yes()
}

// rejectAll tells the waiters of sem that it is deleted. It leaves them in the queue, which is dropped as a whole.
func (s *State) rejectAll(sem *semState) {
	if sem.waiters == nil {
		return
	}
	if sem.waiters.len() > s.steps {
		queue := &DroppedQueue{losses: slices.Clone(s.losses), reason: semaphore.ErrNoSemaphore}
		queue.semaphores.Set(sem.rec.id, sem)
		s.result.Dropped = append(s.result.Dropped, queue)
		return
	}
	for _, w := range sem.queued() {
		s.steps--
		s.notify(w, reject(semaphore.ErrNoSemaphore))
	}
}
