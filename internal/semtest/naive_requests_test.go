package semtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// execute executes one request. The caller has run expire.
func (n *naive) execute(r semaphore.Request, now time.Time) (any, error) {
	s := n.find(r.Semaphore())
	switch r := r.(type) {
	case semaphore.Create:
		return nil, n.create(s, r, now)
	case semaphore.Acquire:
		return n.acquire(s, r, now)
	case semaphore.Scan:
		return n.scan(r), nil
	}
	if s == nil {
		return unknown(r)
	}
	switch r := r.(type) {
	case semaphore.Release:
		return n.release(s, r, now), nil
	case semaphore.Renew:
		return n.renew(s, r, now)
	case semaphore.Position:
		return semaphore.Number(s.waiting(r.Holder) + 1), nil
	case semaphore.Cancel:
		if s.hasOtherOwner(r.Holder, r.Owner) {
			return semaphore.Number(0), nil
		}
		s.dropPosition(r.Holder)
		return n.cancel(s, s.waiting(r.Holder), now), nil
	case semaphore.Check:
		return boolNumber(s.holding(r.Holder, r.Token) >= 0), nil
	case semaphore.Reconcile:
		return semaphore.Number(0), nil
	case semaphore.Resize:
		return n.resize(s, r, now)
	case semaphore.Inspect:
		info := s.info(now)
		info.MinToken = n.token
		return info, nil
	case semaphore.Holders:
		return s.holders(r, now), nil
	case semaphore.Waiters:
		return s.waiters(r, now), nil
	case semaphore.Delete:
		return n.remove(s, r)
	}
	return nil, semaphore.Errorf(semaphore.CodeInvalid, "unknown request %T", r)
}

func unknown(r semaphore.Request) (any, error) {
	switch r.(type) {
	case semaphore.Release, semaphore.Renew, semaphore.Cancel, semaphore.Check, semaphore.Position, semaphore.Delete:
		return semaphore.Number(0), nil
	}
	return nil, semaphore.ErrNoSemaphore
}

func boolNumber(is bool) semaphore.Number {
	if is {
		return 1
	}
	return 0
}

func (n *naive) create(s *naiveSem, r semaphore.Create, now time.Time) error {
	if s == nil {
		if contradictory(r.Settings) {
			return semaphore.Errorf(semaphore.CodeInvalid, "LEASE exceeds MAXLEASE")
		}
		n.lastID++
		n.sems = append(n.sems, &naiveSem{id: n.lastID, key: r.Key, capacity: r.Capacity, settings: r.Settings, used: now})
		n.token = max(n.token, r.MinToken)
		return nil
	}
	stored := s.settings
	if s.implicit {
		stored.Idle = r.Settings.Idle
	}
	if !r.IfAbsent && (r.Capacity != s.capacity || merge(stored, r.Settings) != stored) {
		return r.Conflict(s.capacity, stored)
	}
	s.settings, s.implicit, s.provisional = stored, false, false
	return nil
}

// merge overlays stored settings with those that are given.
func merge(stored, changes semaphore.Settings) semaphore.Settings {
	for _, pair := range []struct{ to, from *semaphore.OptionalDuration }{
		{&stored.Lease, &changes.Lease}, {&stored.MaxLease, &changes.MaxLease}, {&stored.MaxHold, &changes.MaxHold},
		{&stored.Quarantine, &changes.Quarantine}, {&stored.Idle, &changes.Idle},
	} {
		if pair.from.Set {
			*pair.to = *pair.from
		}
	}
	if n := changes.MaxWaiters; n.Set {
		stored.MaxWaiters = semaphore.OptionalInt{Set: n.Value > 0, Value: n.Value}
	}
	return stored
}

func contradictory(s semaphore.Settings) bool {
	return s.Lease.Set && s.MaxLease.Set && s.Lease.Value > s.MaxLease.Value
}

func (s *naiveSem) checkLease(lease time.Duration) error {
	limit, hold := s.settings.MaxLease, s.settings.MaxHold
	if lease == semaphore.Persist && (limit.Set || hold.Set) || limit.Set && lease > limit.Value {
		return semaphore.Errorf(semaphore.CodeInvalid, "LEASE is above what this semaphore allows")
	}
	return nil
}

// firstUse creates the semaphore for an Acquire, and keeps it unless that is rejected.
func (n *naive) firstUse(r semaphore.Acquire, now time.Time) (any, error) {
	template := cmp.Or(r.Template, new(semaphore.Template))
	if !r.Create && !template.Capacity.Set {
		return nil, semaphore.ErrNoSemaphore
	}
	n.lastID++
	s := &naiveSem{id: n.lastID, key: r.Key, capacity: r.Capacity, implicit: true, provisional: !template.Capacity.Set, used: now}
	if template.Capacity.Set {
		s.capacity = template.Capacity.Value
	}
	s.settings = semaphore.Settings{Idle: semaphore.Some(Limits().DefaultIdle)}.With(template.Settings)

	reply, err := n.acquire(s, r, now)
	if err == nil {
		n.sems = append(n.sems, s)
	}
	return reply, err
}

func (n *naive) acquire(s *naiveSem, r semaphore.Acquire, now time.Time) (any, error) {
	if s == nil {
		return n.firstUse(r, now)
	}
	if err := s.checkLease(r.Lease); err != nil {
		return nil, err
	}
	if !r.NewToken && s.keptPosition(r.Holder) == 0 && s.hasOtherOwner(r.Holder, r.Owner) {
		return nil, semaphore.ErrHolderInUse
	}
	n.ticket++
	ticket := semaphore.Ticket{Process: 1, Number: n.ticket}
	if i := s.holding(r.Holder, 0); i >= 0 && n.flaw != "a repeat takes another permit" {
		return n.repeat(s, s.grants[i], r, ticket, now)
	}
	if s.capacity > 0 && r.Permits > s.capacity {
		return nil, semaphore.Errorf(semaphore.CodeTooMany, "more than the capacity %d", s.capacity)
	}
	if i := s.waiting(r.Holder); i >= 0 {
		return n.supersede(s.queue[i], r, ticket, now)
	}
	kept := s.keptPosition(r.Holder)
	if s.provisional && kept == 0 && r.Create && r.Capacity < s.capacity {
		return nil, semaphore.CapacityConflict(s.key, s.capacity, r.Capacity)
	}
	if len(s.queue) == 0 && r.Permits <= s.usage().Available {
		s.dropPosition(r.Holder)
		s.counters.GrantsImmediate++
		return n.grant(s, r, ticket, now), nil
	}
	if r.Wait == 0 {
		s.counters.Refused++
		return nil, nil
	}
	for _, limit := range []int64{r.MaxWaiters, s.settings.MaxWaiters.Value} {
		if limit > 0 && int64(len(s.queue)) >= limit {
			return nil, semaphore.TooManyWaiters(limit)
		}
	}
	if len(s.queue) >= Limits().MaxWaiters {
		return nil, semaphore.ErrQueueFull
	}
	w := &naiveWaiter{id: cmp.Or(kept, n.ticket), request: r, since: now, end: now.Add(r.Wait), ticket: ticket}
	i, _ := slices.BinarySearchFunc(s.queue, w, func(a, b *naiveWaiter) int { return cmp.Compare(a.id, b.id) })
	s.queue = slices.Insert(s.queue, i, w)
	s.dropPosition(r.Holder)
	s.absent = s.absent[max(0, len(s.absent)+len(s.queue)-Limits().MaxWaiters):]
	waiting := n.waiting(s, w, ticket)
	n.serve(s, now)
	return waiting, nil
}

func (n *naive) repeat(s *naiveSem, g *naiveGrant, r semaphore.Acquire, ticket semaphore.Ticket, now time.Time) (any, error) {
	if slotCount(g.Slots) != r.Permits {
		return nil, semaphore.Errorf(semaphore.CodeConflict, "holds %d permits", slotCount(g.Slots))
	}
	g.Ticket = semaphore.Ticket{}
	answer := g.Grant
	answer.Replayed = !r.NewToken
	if r.NewToken {
		g.Token, g.at = n.nextToken(s, now), now
		g.owner = r.Owner
		g.lease(s, r.Lease, now)
		s.counters.GrantsImmediate++
		answer = g.Grant
		answer.Ticket = ticket
		answer.Reissued = true
	}
	answer.Lease = g.remaining(now)
	return &answer, nil
}

func (n *naive) supersede(w *naiveWaiter, r semaphore.Acquire, ticket semaphore.Ticket, now time.Time) (any, error) {
	if w.request.Permits != r.Permits {
		return nil, semaphore.Errorf(semaphore.CodeConflict, "waits for %d permits", w.request.Permits)
	}
	if r.Wait == 0 {
		return nil, nil
	}
	if n.flaw == "a repeat keeps the older lease" {
		r.Lease = w.request.Lease
	}
	w.waiting.Finish(semaphore.Reply{Err: semaphore.ErrSuperseded})
	w.request, w.ticket, w.end = r, ticket, now.Add(r.Wait)
	return n.waiting(n.find(r.Key), w, ticket), nil
}

func (n *naive) waiting(s *naiveSem, w *naiveWaiter, ticket semaphore.Ticket) *semaphore.Waiting {
	position := func() int { return slices.IndexFunc(s.queue, func(w *naiveWaiter) bool { return w.ticket == ticket }) }
	cancel := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.cancel(s, position(), time.Now())
	}
	detach := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.detach(s, position())
	}
	hangUp := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.cancel(s, position(), time.Now()) == 1 && !w.request.GeneratedHolder {
			s.keepPosition(w.request.Holder, w.request.Owner, w.id)
		}
	}
	w.waiting = &semaphore.Waiting{Cancel: cancel, HangUp: hangUp, Detach: detach}
	return w.waiting
}

// detach keeps the queue position for a retry until the wait ends.
func (n *naive) detach(s *naiveSem, i int) {
	if i < 0 {
		return
	}
	w := s.queue[i]
	w.waiting.Finish(semaphore.Reply{Err: semaphore.ErrShutdown})
	w.ticket = semaphore.Ticket{}
	w.waiting = &semaphore.Waiting{} // nobody receives its reply
	if n.flaw == "a detached waiter loses its holder ID" {
		s.queue[i].request.Holder = "unknown"
	}
}

func (n *naive) cancel(s *naiveSem, i int, now time.Time) semaphore.Number {
	if i < 0 {
		return boolNumber(n.flaw == "cancel answers 1 without a waiter")
	}
	w := s.queue[i]
	s.queue = slices.Delete(s.queue, i, i+1)
	s.counters.WaitTotal += now.Sub(w.since)
	w.waiting.Finish(semaphore.Reply{})
	n.serve(s, now)
	return 1
}

func (n *naive) release(s *naiveSem, r semaphore.Release, now time.Time) semaphore.Number {
	i := s.holding(r.Holder, r.Token)
	if i < 0 || s.hasOtherOwner(r.Holder, r.Owner) {
		return 0
	}
	s.counters.Releases++
	s.counters.HeldTotal += now.Sub(s.grants[i].at)
	s.used = now
	s.grants = slices.Delete(s.grants, i, i+1)
	n.serve(s, now)
	return 1
}

func (n *naive) renew(s *naiveSem, r semaphore.Renew, now time.Time) (any, error) {
	i := s.holding(r.Holder, r.Token)
	if i < 0 {
		return semaphore.Number(0), nil
	}
	if err := s.checkLease(r.Lease); err != nil {
		return nil, err
	}
	g := s.grants[i]
	if r.Lease == 0 {
		r.Lease = g.length
	}
	g.Ticket = semaphore.Ticket{}
	g.lease(s, r.Lease, now)
	s.counters.Renewals++
	if r.Lease == semaphore.Persist {
		return semaphore.Number(-1), nil
	}
	return semaphore.Number(g.remaining(now).Milliseconds()), nil
}

func (n *naive) resize(s *naiveSem, r semaphore.Resize, now time.Time) (any, error) {
	settings := merge(s.settings, r.Settings)
	if contradictory(settings) {
		return nil, semaphore.Errorf(semaphore.CodeInvalid, "LEASE exceeds MAXLEASE")
	}
	if s.implicit {
		settings.Idle, s.implicit, s.provisional = r.Settings.Idle, false, false
	}
	s.capacity, s.settings = r.Capacity, settings
	if n.flaw != "resize does not serve the queue" {
		n.serve(s, now)
	}
	return s.usage(), nil
}

func (n *naive) remove(s *naiveSem, r semaphore.Delete) (any, error) {
	if len(s.grants) > 0 && !r.Force {
		return nil, semaphore.ErrInUse
	}
	for _, w := range s.queue {
		w.waiting.Finish(semaphore.Reply{Err: semaphore.ErrNoSemaphore})
	}
	s.queue = nil
	n.sems = slices.DeleteFunc(n.sems, func(o *naiveSem) bool { return o == s })
	return semaphore.Number(1), nil
}
