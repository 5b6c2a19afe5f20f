package fsm

import (
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// sweep processes the deadlines that have passed, earliest first, up to the limit.
func (s *State) sweep() {
	s.expireAbsentees()
	s.swept = 0
	for s.swept < s.sweepLimit && len(s.due) > 0 && s.due[0].next <= s.now {
		s.expireNext(s.due[0])
	}
}

// expireAndGet returns the semaphore for a request, or nil. It first processes all of the semaphore's deadlines
// that have passed, so a request never sees an expired lease or wait. That changes the state: every node must
// call expireAndGet for every request, including reads whose reply it does not need.
func (s *State) expireAndGet(key string) *sem {
	m := s.byName[key]
	for m != nil && m.next <= s.now {
		if removed := s.expireNext(m); removed {
			return nil
		}
	}
	return m
}

// held looks up a semaphore and a holder's grant. Either may be nil. Token 0 matches any grant.
func (s *State) held(key, holder string, token int64) (*sem, *grant) {
	m := s.expireAndGet(key)
	if m == nil {
		return nil, nil
	}
	g := m.grants.find(holder)
	if g != nil && token != 0 && g.token != token {
		return m, nil
	}
	return m, g
}

// waiting looks up a semaphore and a holder's waiter. Either may be nil.
func (s *State) waiting(key, holder string) (*sem, *waiter) {
	m := s.expireAndGet(key)
	if m == nil {
		return nil, nil
	}
	return m, m.waiter(holder)
}

// expireNext processes the earliest deadline of m and serves the queue. Taking deadlines one at a time keeps
// their order: a waiter that timed out before a permit became free does not get it.
func (s *State) expireNext(m *sem) (removed bool) {
	s.swept++
	switch kind, when := m.nextDeadline(); kind {
	case dueScheduler:
		s.mutableScheduler(m).expire(when)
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
	s.grantWaiters(m)
	return false
}

// endGrant removes a grant whose lease has expired, or whose disconnected holder did not return in time.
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
	s.reportExpired(m, g, false)
	if micros(rec.settings.Value().Quarantine.Value) == 0 {
		s.free(m, g.group(), g.slots())
		return
	}
	s.addQuarantined(m, quarantined{g.end.add(micros(rec.settings.Value().Quarantine.Value)), g.token, slices.Clone(g.slots()), strings.Clone(g.group())})
}

// endWait removes a waiter whose WAIT or grace period is over.
func (s *State) endWait(m *sem, w *waiter) {
	s.dequeue(m, w, w.deadline())
	if w.generated && w.disconnected() {
		return // dropped with its node, not timed out
	}
	s.mutable(m).counters.waitTimeouts++
	s.stats.TimedOut++
	s.notify(w, s.noPermit(m, w.permits))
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

// endQuarantine frees the slots whose quarantine ends first.
func (s *State) endQuarantine(m *sem) {
	rec := s.mutable(m)
	q, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	n := width(q.slots)
	s.free(m, q.group, q.slots)
	m.quarantined -= n
	s.stats.Quarantined -= n
}
