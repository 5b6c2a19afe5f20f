package fsm

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// What can fall due of a semaphore. At a tie the earlier one here comes first: permits become free
// before a wait for them ends.
const (
	dueNothing = iota
	dueQuarantine
	dueGrant
	dueWait
	dueRemoval
)

// nextDeadline returns what falls due next of m, and when.
func (m *sem) nextDeadline() (what int, when Time) {
	when = never
	consider := func(kind int, t Time) {
		if t < when {
			what, when = kind, t
		}
	}
	if m.rec.quarantine != nil {
		p, _ := m.rec.quarantine.Min()
		consider(dueQuarantine, p.until)
	}
	if m.grants.len() > 0 {
		consider(dueGrant, m.grants.first().deadline())
	}
	if m.waiters != nil {
		consider(dueWait, m.waiters.first().deadline())
	}
	if m.rec.settings.idle > 0 && m.unused() && m.quarantined == 0 {
		consider(dueRemoval, m.rec.unusedSince.add(m.rec.settings.idle))
	}
	return what, when
}

// schedule notes when something of m falls due next. Whoever changed m calls it at the end.
func (s *State) schedule(m *sem) {
	_, next := m.nextDeadline()
	if next == m.next {
		return
	}
	known := m.next != never
	switch {
	case next == never:
		s.due.remove(m)
		m.next = next
	case known:
		m.next = next
		s.due.fix(m)
	default:
		m.next = next
		s.due.push(m)
	}
}

// sweep processes the deadlines that have passed, earliest first, up to the limit.
func (s *State) sweep() {
	s.swept = 0
	for s.swept < s.sweepLimit && len(s.due) > 0 && s.due[0].next <= s.now {
		s.expireNext(s.due[0])
	}
}

// lookup returns the semaphore for a request, or nil. It first processes all of the semaphore's deadlines
// that have passed, so a request never sees an expired lease or wait. That changes the state: every node must
// call lookup for every request, including reads whose reply it does not need.
func (s *State) lookup(key string) *sem {
	m := s.byName[key]
	for m != nil && m.next <= s.now {
		if removed := s.expireNext(m); removed {
			return nil
		}
	}
	return m
}

// expireNext processes the earliest deadline of m and serves the queue. Taking deadlines one at a time keeps
// their order: a waiter that timed out before a permit became free does not get it.
func (s *State) expireNext(m *sem) (removed bool) {
	s.swept++
	switch kind, _ := m.nextDeadline(); kind {
	case dueQuarantine:
		s.endQuarantine(m)
	case dueGrant:
		s.endGrant(m, m.grants.first())
	case dueWait:
		s.endWait(m, m.waiters.first())
	case dueRemoval:
		s.stats.Removed++
		s.remove(m)
		return true
	}
	s.serve(m)
	return false
}

// endQuarantine puts the permits that have been in quarantine for longest back into circulation.
func (s *State) endQuarantine(m *sem) {
	rec := s.mutable(m)
	p, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	n := width(p.slots)
	m.slots.put(p.slots)
	m.quarantined -= n
	s.stats.Quarantined -= n
}

// endGrant takes out a grant whose time has come: its lease has ended, or nobody can have been told
// of it.
func (s *State) endGrant(m *sem, g *grant) {
	if g.deadline() < g.end {
		s.undoGrant(m, g)
		return
	}
	s.removeGrant(m, g)
	rec := s.mutable(m)
	rec.counters.expirations++
	rec.counters.heldTotal += g.end.sub(g.granted)
	s.stats.Expired++
	if rec.settings.quarantine == 0 {
		m.slots.put(g.slots())
		return
	}
	s.addQuarantined(m, quarantined{g.end.add(rec.settings.quarantine), g.token, slices.Clone(g.slots())})
}

func (s *State) addQuarantined(m *sem, q quarantined) {
	rec := s.mutable(m)
	if rec.quarantine == nil {
		rec.quarantine = btree.NewBTreeGOptions(quarantined.before, btree.Options{NoLocks: true})
	}
	rec.quarantine.Set(q)
	m.quarantined += width(q.slots)
	s.stats.Quarantined += width(q.slots)
}

// undoGrant takes back a grant as if it had not been made. Where it had renewed another with FRESH, that one
// stays counted, until it was fenced off: it was held.
func (s *State) undoGrant(m *sem, g *grant) {
	s.removeGrant(m, g)
	m.slots.put(g.slots())
	s.stats.Revoked++
	switch counters := &s.mutable(m).counters; g.origin {
	case originReissue:
		counters.renewals--
	case originQueue:
		counters.grantsWaited--
	default:
		counters.grantsImmediate--
	}
}

// endWait removes a waiter whose WAIT or grace period is over.
func (s *State) endWait(m *sem, w *waiter) {
	s.dequeue(m, w, w.deadline())
	if w.generated && w.disconnected() {
		return // dropped with its node, not timed out
	}
	s.mutable(m).counters.waitTimeouts++
	s.stats.TimedOut++
	s.notify(w, semaphore.Reply{})
}
