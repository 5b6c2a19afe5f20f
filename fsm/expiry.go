package fsm

import (
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// deadlineKind says what happens at a deadline. Ties are processed in the order of the constants, so permits
// become free before a wait for them ends.
type deadlineKind int

const (
	dueNothing    deadlineKind = iota
	dueUnserved                // grantWaiters has to continue
	dueScheduler               // a throttle opens, or a group can be forgotten
	dueQuarantine              // quarantined permits become free
	dueGrant                   // a lease expires, or an undelivered grant is revoked
	dueWait                    // a WAIT or a grace period is over
	dueRemoval                 // the semaphore has been unused for IDLE
)

// nextDeadline returns the earliest deadline of sem, or never.
func (sem *semState) nextDeadline() (kind deadlineKind, when Time) {
	if sem.rec.unserved {
		return dueUnserved, 0 // these waiters were due before any deadline that is left
	}

	when = never
	consider := func(k deadlineKind, t Time) {
		if t < when {
			kind = k
			when = t
		}
	}
	if sem.rec.scheduler != nil {
		consider(dueScheduler, sem.rec.scheduler.deadline())
	}
	if sem.rec.quarantine != nil {
		q, _ := sem.rec.quarantine.Min()
		consider(dueQuarantine, q.until)
	}
	if sem.grants.len() > 0 {
		consider(dueGrant, sem.grants.first().deadline())
	}
	if sem.waiters != nil {
		consider(dueWait, sem.waiters.first().deadline())
	}

	// An idle semaphore is not removed while it has a pause, a quarantine or a bucket that is not full. A client
	// could otherwise create it again, and get permits that these restrictions should hold back.
	if sem.unused() && sem.quarantined == 0 && kind != dueScheduler {
		if idle := sem.rec.settings.Value().Idle; idle.Value > 0 {
			consider(dueRemoval, max(sem.rec.unusedSince.add(micros(idle.Value)), sem.bucketsFullAt()))
		}
	}
	return kind, when
}

// bucketsFullAt returns a time from which the buckets of sem and of its groups are full.
func (sem *semState) bucketsFullAt() Time {
	sc := sem.rec.scheduler
	if sc == nil {
		return 0
	}
	if sc.reviewing {
		return never // not known yet
	}
	return max(sc.throttle.fullAt(), sc.groupsFullAt)
}

// dueAt returns when the sweep has to look at sem, or never.
func (sem *semState) dueAt() Time {
	if sem.rec.reviewing || sem.reviewingGroups() {
		return sem.rec.postponed // never in the future
	}
	_, when := sem.nextDeadline()
	return max(when, sem.rec.postponed)
}

// expireAndGet returns the semaphore for a request, or nil. It first processes the semaphore's deadlines that have
// passed, as far as the request's steps allow.
//
// Because that changes the state, every node must call expireAndGet for the same requests. A node must not skip it for
// a read whose reply it does not need.
func (s *State) expireAndGet(key string) *semState {
	sem := s.byName.get(key)
	for sem != nil && sem.next <= s.now && s.steps > 0 {
		removed := s.expireNext(sem)
		if removed {
			return nil
		}
	}
	return sem
}

// expireFor is expireAndGet for a request that concerns one holder. If a backlog remains, it handles that holder
// first. So a request never renews an expired lease, and never takes over a wait that should have ended.
func (s *State) expireFor(key, holder string) *semState {
	sem := s.expireAndGet(key)
	if sem == nil || sem.next > s.now {
		return sem
	}

	if g := sem.grants.find(holder); g != nil && g.deadline() <= s.now {
		s.endGrant(sem, g)
	}
	if w := sem.waiter(holder); w != nil {
		if w.deadline() <= s.now {
			s.endWait(sem, w)
		} else if sem.rec.reviewing {
			s.review(sem, w)
		}
	}
	s.grantWaiters(sem)
	return sem
}

// findGrant is like expireFor, but also returns a holder's grant. Either may be nil. Token 0 matches any grant.
func (s *State) findGrant(key, holder string, token int64) (*semState, *grant) {
	sem := s.expireFor(key, holder)
	if sem == nil {
		return nil, nil
	}
	g := sem.grants.find(holder)
	if g != nil && token != 0 && g.token != token {
		return sem, nil
	}
	return sem, g
}

// findWaiter is like expireFor, but also returns a holder's waiter. Either may be nil.
func (s *State) findWaiter(key, holder string) (*semState, *waiter) {
	sem := s.expireFor(key, holder)
	if sem == nil {
		return nil, nil
	}
	return sem, sem.waiter(holder)
}

// expireNext processes the earliest deadline of sem, and then grants what it can to the waiters. It takes only one
// deadline at a time, so that a late sweep keeps their order: a waiter that timed out before a permit became free does
// not get that permit.
func (s *State) expireNext(sem *semState) (removed bool) {
	kind, when := sem.nextDeadline()
	if when > s.now {
		// No deadline has passed, so sem is due only because of a review.
		if sem.rec.reviewing {
			s.reviewWaiters(sem)
		}
		if sem.reviewingGroups() {
			s.reviewGroups(sem)
		}
		s.grantWaiters(sem)
		return false
	}

	if kind != dueUnserved { // grantWaiters counts its own steps
		s.steps--
	}

	switch kind {
	case dueScheduler:
		s.expireScheduler(sem, when)
	case dueQuarantine:
		s.endQuarantine(sem)
	case dueGrant:
		s.endGrant(sem, sem.grants.first())
	case dueWait:
		s.endWait(sem, sem.waiters.first())
	case dueRemoval:
		s.stats.Removed++
		s.remove(sem)
		return true
	}
	s.grantWaiters(sem)
	return false
}

// endGrant removes a grant at its deadline.
func (s *State) endGrant(sem *semState, g *grant) {
	if g.deadline() < g.end {
		// The deadline is revokeAt: the grant went to a waiter of a lost node, and nobody has claimed it in time.
		s.undoGrant(sem, g)
		return
	}

	s.retireGrant(sem, g)
	rec := s.mutable(sem)
	rec.counters.expirations++
	rec.counters.heldTotal += g.end.sub(g.granted)
	s.stats.Expired++

	expiry := s.describeExpiry(sem, g)
	if rec.isPastMaxHold(g, g.end) {
		expiry.Reason = semaphore.LeaseMaxHold
	}
	s.result.Expired = append(s.result.Expired, expiry)
	s.tally(sem, g.group(), semaphore.Tally{Held: expiry.Held.Seconds(), Cost: float64(g.cost())})

	quarantine := micros(rec.settings.Value().Quarantine.Value)
	if quarantine == 0 {
		s.free(sem, g.group(), g.slots())
		return
	}
	// Copy the slots and the group name. They point into the grant, and would keep it in memory.
	s.addQuarantined(sem, quarantined{
		until: g.end.add(quarantine),
		token: g.token,
		slots: slices.Clone(g.slots()),
		group: strings.Clone(g.group()),
	})
}

// endWait removes a waiter whose WAIT or grace period is over.
func (s *State) endWait(sem *semState, w *waiter) {
	s.dismiss(sem, w, w.deadline())
	if w.generated && w.disconnected() {
		return // disconnect has ended this wait early, so it does not count as a timeout
	}
	s.mutable(sem).counters.waitTimeouts++
	s.stats.TimedOut++
	s.tally(sem, w.group(), semaphore.Tally{Timeouts: 1})
	s.notify(w, s.noPermit(sem, w.demand(), w.deadline()))
}

func (q quarantined) before(other quarantined) bool {
	if q.until != other.until {
		return q.until < other.until
	}
	if q.token != other.token {
		return q.token < other.token
	}
	// Only a crafted backup repeats a token. Slots are never shared, so no quarantine can replace another in the tree.
	return q.slots[0].First < other.slots[0].First
}

func (s *State) addQuarantined(sem *semState, q quarantined) {
	rec := s.mutable(sem)
	if rec.quarantine == nil {
		rec.quarantine = btree.NewBTreeGOptions(quarantined.before, btree.Options{Degree: smallDegree, NoLocks: true})
	}
	rec.quarantine.Set(q)

	permits := width(q.slots)
	sem.quarantined += permits
	s.stats.Quarantined += permits
	s.countMemory(sem, q.size())
}

// endQuarantine frees the slots whose quarantine ends first.
func (s *State) endQuarantine(sem *semState) {
	rec := s.mutable(sem)
	q, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	s.free(sem, q.group, q.slots)

	permits := width(q.slots)
	sem.quarantined -= permits
	s.stats.Quarantined -= permits
	s.countMemory(sem, -q.size())
}
