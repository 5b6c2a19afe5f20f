package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// absentee is the queue position of a client that hung up. Unlike the waiter of a lost node (lostnode.go), it
// is known to be gone, so it is not in the queue and delays no other waiter.
//
// Snapshots share it. Only index changes, which they do not read.
type absentee struct {
	storedAbsentee
	order uint64 // key in absentees.all
	index int32  // in absentees.byKey
}

func (a *absentee) holder() string              { return a.holderID }
func (a *absentee) before(other *absentee) bool { return a.order < other.order }
func (a *absentee) heapIndex() *int32           { return &a.index }

// absentees holds the absentees of all semaphores, so that a semaphore without any needs no memory for them.
type absentees struct {
	all   btree.Map[uint64, *absentee] // in the order of hang-up, which is also the order of expiry
	byKey map[string]*holderSet[*absentee]
	added uint64
}

func (as *absentees) add(a *absentee) {
	as.added++
	a.order = as.added
	as.all.Set(a.order, a)
	if as.byKey[a.key] == nil {
		as.byKey[a.key] = new(holderSet[*absentee])
	}
	as.byKey[a.key].add(a)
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

func (as *absentees) oldest() *absentee {
	_, a, _ := as.all.Min()
	return a
}

// keepPosition makes a holder absent. It ignores an arrival that m has never assigned, such as 0.
func (s *State) keepPosition(m *sem, holder, groupName, owner string, arrival uint64) {
	if !m.rec.assigned(arrival) {
		return
	}
	s.absent.add(&absentee{storedAbsentee: storedAbsentee{
		key: m.rec.name, holderID: strings.Clone(holder), group: strings.Clone(groupName), owner: strings.Clone(owner),
		arrival: arrival, until: s.now.add(micros(semaphore.HangUpGrace)),
	}})
	s.updateGroup(m, groupName, func(g *group) { g.absent++ })
}

// removeAbsentee removes a, which may be nil.
func (s *State) removeAbsentee(a *absentee) {
	if a == nil {
		return
	}
	s.absent.all.Delete(a.order)
	set := s.absent.byKey[a.key]
	if set.remove(a); set.len() == 0 {
		delete(s.absent.byKey, a.key)
	}
	s.updateGroup(s.byName[a.key], a.group, func(g *group) { g.absent-- })
}

// expireAbsentees removes the absentees whose time is up. That notifies no client, so it needs no entry of its own.
func (s *State) expireAbsentees() {
	for a := s.absent.oldest(); a != nil && a.until <= s.now; a = s.absent.oldest() {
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
func (s *State) evictAbsentees(m *sem) {
	s.trimAbsentees(m, s.limits.MaxWaiters-m.waiters.len())
	for s.absent.all.Len() > s.limits.MaxWaitersAll-int(s.stats.Waiters) {
		s.removeAbsentee(s.absent.oldest())
	}
}
