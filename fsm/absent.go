package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// absentee is a holder whose client hung up while it waited. It keeps its position for semaphore.HangUpGrace.
// Unlike the waiter of a lost node (lostnode.go), it is known to be gone, so it is not in the queue and delays no
// other waiter.
type absentee struct {
	storedAbsentee        // immutable, because snapshots share it
	order          uint64 // its key in absentees.all
	index          int32  // in absentees.byKey
}

func (a *absentee) holder() string              { return a.holderID }
func (a *absentee) before(other *absentee) bool { return a.order < other.order }
func (a *absentee) heapIndex() *int32           { return &a.index }

// canReturn reports whether a request of the holder gets the position that was kept for it.
func (a *absentee) canReturn(m *sem, q *semaphore.Acquire) bool {
	return q.Wait > 0 && q.Group == a.group && !m.occupied(sortKeyOf(a.arrival, q.Priority))
}

// absentees holds the absentees of all semaphores, so that a semaphore without any needs no memory for them.
type absentees struct {
	// all is in the order of hang-up, which is also the order of expiry.
	all btree.Map[uint64, *absentee]
	// byKey has the same absentees by semaphore.
	// Invariant: no set is empty.
	byKey map[string]*holderSet[*absentee]
	// lastOrder is the key that was added to all last.
	lastOrder uint64
}

func (as *absentees) add(a *absentee) {
	as.lastOrder++
	a.order = as.lastOrder
	as.all.Set(a.order, a)

	if as.byKey[a.key] == nil {
		as.byKey[a.key] = new(holderSet[*absentee])
	}
	as.byKey[a.key].add(a)
}

func (as *absentees) remove(a *absentee) {
	as.all.Delete(a.order)

	set := as.byKey[a.key]
	set.remove(a)
	if set.len() == 0 {
		delete(as.byKey, a.key)
	}
}

// find returns the absentee of a holder, or nil.
func (as *absentees) find(key, holder string) *absentee {
	if set := as.byKey[key]; set != nil {
		return set.find(holder)
	}
	return nil
}

// count returns the number of absentees of a semaphore.
func (as *absentees) count(key string) int {
	if set := as.byKey[key]; set != nil {
		return set.len()
	}
	return 0
}

// oldest returns the absentee that hung up first, or nil.
func (as *absentees) oldest() *absentee {
	_, a, _ := as.all.Min()
	return a
}

// makeAbsent keeps the position of a holder. It ignores an arrival that m has never assigned, such as 0.
func (s *State) makeAbsent(m *sem, holder, groupName, owner string, arrival uint64) {
	if !m.rec.assigned(arrival) {
		return
	}
	stored := storedAbsentee{
		key:      m.rec.name,
		holderID: strings.Clone(holder),
		group:    strings.Clone(groupName),
		owner:    strings.Clone(owner),
		arrival:  arrival,
		until:    s.now.add(micros(semaphore.HangUpGrace)),
	}
	s.absent.add(&absentee{storedAbsentee: stored})
	s.updateGroup(m, groupName, func(g *group) { g.absent++ })
}

// removeAbsentee removes a, which may be nil.
func (s *State) removeAbsentee(a *absentee) {
	if a == nil {
		return
	}
	s.absent.remove(a)
	s.updateGroup(s.byName[a.key], a.group, func(g *group) { g.absent-- })
}

// expireAbsentees removes the absentees whose time is up. That notifies no client, so it needs no entry of its own.
func (s *State) expireAbsentees() {
	for {
		a := s.absent.oldest()
		if a == nil || a.until > s.now {
			return
		}
		s.removeAbsentee(a)
	}
}

// trimAbsentees removes the oldest absentees of m until at most n remain. n must not be negative.
func (s *State) trimAbsentees(m *sem, n int) {
	for s.absent.count(m.rec.name) > n {
		s.removeAbsentee(s.absent.byKey[m.rec.name].first())
	}
}

// evictAbsentees keeps waiters and absentees together within the queue limits, after a waiter is added to m.
// The waiters alone are within the limits, because checkQueueLimits has admitted the new one.
func (s *State) evictAbsentees(m *sem) {
	s.trimAbsentees(m, s.limits.MaxWaiters-m.waiterCount())

	room := s.limits.MaxWaitersAll - int(s.stats.Waiters)
	for s.absent.all.Len() > room {
		s.removeAbsentee(s.absent.oldest())
	}
}
