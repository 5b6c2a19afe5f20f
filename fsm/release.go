package fsm

import (
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// release ends a grant, and passes its permits on to the waiters.
func (s *State) release(req *semaphore.Release) semaphore.Reply {
	if req.Cost.Value < 0 {
		return reject(semaphore.OutOfRange("COST"))
	}
	sem, g := s.findGrant(req.Key, req.Holder, req.Token)
	if g == nil || !matchesOwner(req.Owner, g.owner()) || !glob.AllowsGroup(req.OnlyGroups, g.group()) {
		return no()
	}
	if req.Force {
		s.report(semaphore.Change{Kind: semaphore.ChangeReleased, Key: req.Key, User: req.User, Grant: s.describeExpiry(sem, g)})
	}
	cost := g.cost()
	if req.Cost.Set {
		cost = req.Cost.Value
		s.settle(sem, g, cost)
	}
	s.tally(sem, g.group(), semaphore.Tally{Held: duration(s.now.sub(g.granted)).Seconds(), Cost: float64(cost)})
	s.retireGrant(sem, g)
	s.free(sem, g.group(), g.slots())

	rec := s.mutable(sem)
	rec.counters.releases++
	rec.counters.heldTotal += s.now.sub(g.granted)
	s.stats.Released++
	s.grantWaiters(sem)

	reply := yes()

	// The event log names the token of every released grant, and also the label if the release was forced.
	describeGrant := req.Token == 0 || req.Force
	if describeGrant && s.wantReplies {
		reply.Released = &semaphore.Released{Token: g.token, Label: g.label()}
	}
	return reply
}

// revoke undoes a grant that never reached its client.
func (s *State) revoke(req *Revoke) semaphore.Reply {
	sem, g := s.findGrant(req.Key, req.Holder, 0)
	if g == nil || !g.answers(req.Ticket) {
		return no()
	}
	// The process that had the permits before a reissue keeps working until its next renewal fails.
	if g.origin == originReissue {
		return no()
	}

	// An absentee can count more than a grant. If there is no room for it, the holder loses its position.
	if s.hasRoom(sizeOfWait(sem.rec.name, len(g.text))) {
		s.makeAbsent(sem, req.Holder, g.group(), g.owner(), req.Arrival)
	}
	s.undoGrant(sem, g)
	s.evictAbsentees(sem)
	s.grantWaiters(sem)
	return yes()
}

// cancel ends the wait of a holder, or drops the position of an absent one.
func (s *State) cancel(req *semaphore.Cancel) semaphore.Reply {
	mayCancel := func(owner, group string) bool {
		return matchesOwner(req.Owner, owner) && glob.AllowsGroup(req.OnlyGroups, group)
	}

	sem, w := s.findWaiter(req.Key, req.Holder)
	if w != nil && mayCancel(w.owner(), w.group()) {
		s.cancelWaiter(sem, w)
		return yes()
	}
	if a := s.absent.find(req.Key, req.Holder); a != nil && mayCancel(a.owner, a.group) {
		s.removeAbsentee(a)
	}
	return no()
}

// cancelWait ends the wait with the given ticket, unless it has ended already.
func (s *State) cancelWait(req *CancelWait) semaphore.Reply {
	sem := s.byName.get(req.Key)
	if sem == nil {
		return no()
	}
	w := sem.waiter(req.Holder)
	if w == nil || w.ticket != req.Ticket {
		return no()
	}

	// Nodes send a CancelWait for every overdue wait. If a long queue has one common deadline, whole batches consist of
	// them. So end only this wait, instead of spending steps on the backlog.
	if w.deadline() <= s.now {
		s.endWait(sem, w)
		s.grantWaiters(sem)
		return no()
	}

	// findWaiter processes overdue deadlines. That can free permits and grant them to this waiter, which is then gone.
	sem, w = s.findWaiter(req.Key, req.Holder)
	if w == nil {
		return no()
	}

	// The holder becomes absent before it leaves the queue, so that its group keeps its turn.
	if req.KeepPosition && !w.generated {
		s.makeAbsent(sem, req.Holder, w.group(), w.owner(), w.arrival)
	}
	s.cancelWaiter(sem, w)
	return yes()
}

// cancelWaiter removes a waiter and answers it with nil.
func (s *State) cancelWaiter(sem *semState, w *waiter) {
	s.dismiss(sem, w, s.now)
	s.notify(w, s.noPermit(sem, w.demand(), s.now))
	s.grantWaiters(sem) // w may have blocked smaller requests behind it
}
