package fsm

import (
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// deadlineKind says what happens at a deadline. Ties are processed in the order of the constants, so permits
// become free before a wait for them ends.
type deadlineKind int

const (
	dueNothing    deadlineKind = iota
	dueScheduler               // a pause ends, or a start leaves the window of the rate
	dueQuarantine              // quarantined permits become free
	dueGrant                   // a lease expires, or an undelivered grant is revoked
	dueWait                    // a WAIT or a grace period is over
	dueRemoval                 // the semaphore has been unused for IDLE
)

// nextDeadline returns the earliest deadline of m, or never.
func (m *sem) nextDeadline() (kind deadlineKind, when Time) {
	when = never
	consider := func(k deadlineKind, t Time) {
		if t < when {
			kind = k
			when = t
		}
	}
	if m.rec.scheduler != nil {
		consider(dueScheduler, m.rec.scheduler.deadline())
	}
	if m.rec.quarantine != nil {
		q, _ := m.rec.quarantine.Min()
		consider(dueQuarantine, q.until)
	}
	if m.grants.len() > 0 {
		consider(dueGrant, m.grants.first().deadline())
	}
	if m.waiters != nil {
		consider(dueWait, m.waiters.first().deadline())
	}

	// Removing the semaphore would forget a pause, the recent starts or a quarantine, so those end first.
	if m.unused() && m.quarantined == 0 && kind != dueScheduler {
		if idle := m.rec.settings.Value().Idle; idle.Value > 0 {
			consider(dueRemoval, m.rec.unusedSince.add(micros(idle.Value)))
		}
	}
	return kind, when
}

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
		removed := s.expireNext(m)
		if removed {
			return nil
		}
	}
	return m
}

// findGrant is like expireAndGet, but also returns a holder's grant. Either may be nil. Token 0 matches any grant.
func (s *State) findGrant(key, holder string, token int64) (*sem, *grant) {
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

// findWaiter is like expireAndGet, but also returns a holder's waiter. Either may be nil.
func (s *State) findWaiter(key, holder string) (*sem, *waiter) {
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
	kind, when := m.nextDeadline()
	switch kind {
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

// endGrant removes a grant at its deadline.
func (s *State) endGrant(m *sem, g *grant) {
	if g.deadline() < g.end {
		// The grace period is over, and the holder never learned of the grant.
		s.undoGrant(m, g)
		return
	}

	s.removeGrant(m, g)
	rec := s.mutable(m)
	rec.counters.expirations++
	rec.counters.heldTotal += g.end.sub(g.granted)
	s.stats.Expired++
	s.reportExpired(m, g, false)

	quarantine := micros(rec.settings.Value().Quarantine.Value)
	if quarantine == 0 {
		s.free(m, g.group(), g.slots())
		return
	}
	// Copy the slots and the group name. They point into the grant, and would keep it in memory.
	s.addQuarantined(m, quarantined{
		until: g.end.add(quarantine),
		token: g.token,
		slots: slices.Clone(g.slots()),
		group: strings.Clone(g.group()),
	})
}

// endWait removes a waiter whose WAIT or grace period is over.
func (s *State) endWait(m *sem, w *waiter) {
	s.dequeue(m, w, w.deadline())
	if w.generated && w.disconnected() {
		return // its holder ID was generated, so no client can return to it; that is not a timeout
	}
	s.mutable(m).counters.waitTimeouts++
	s.stats.TimedOut++
	s.notify(w, s.noPermit(m, w.permits))
}

func (q quarantined) before(other quarantined) bool {
	if q.until != other.until {
		return q.until < other.until
	}
	return q.token < other.token
}

func (s *State) addQuarantined(m *sem, q quarantined) {
	rec := s.mutable(m)
	if rec.quarantine == nil {
		rec.quarantine = btree.NewBTreeGOptions(quarantined.before, btree.Options{NoLocks: true})
	}
	rec.quarantine.Set(q)

	permits := width(q.slots)
	m.quarantined += permits
	s.stats.Quarantined += permits
}

// endQuarantine frees the slots whose quarantine ends first.
func (s *State) endQuarantine(m *sem) {
	rec := s.mutable(m)
	q, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	s.free(m, q.group, q.slots)

	permits := width(q.slots)
	m.quarantined -= permits
	s.stats.Quarantined -= permits
}
