package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// absentee is a holder whose client hung up while it waited. It keeps its position for semaphore.HangUpGrace.
//
// Its client is known to be gone, so an absentee is not in the queue and delays no waiter. That distinguishes it from a
// waiter whose node was lost (lostnode.go), whose client may still be there.
type absentee struct {
	storedAbsentee        // immutable, because snapshots share it
	order          uint64 // its key in absentees.all
	index          int32  // its heap index in its set in absentees.byKey
}

func (a *absentee) holder() string              { return a.holderID }
func (a *absentee) before(other *absentee) bool { return a.order < other.order }
func (a *absentee) heapIndex() *int32           { return &a.index }

// canReturn reports whether a new Acquire of the holder gets the position that was kept for it. The request must be
// willing to wait, must name the same group, and must not tie with a current waiter.
func (a *absentee) canReturn(sem *semState, req *semaphore.Acquire) bool {
	return req.Wait > 0 && req.Group == a.group && !sem.occupied(sortKeyOf(a.arrival, req.Priority))
}

// absentees holds the absentees of all semaphores, so that a semaphore without any needs no memory for them.
type absentees struct {
	// all is in the order of hang-up, which is also the order of expiry.
	all btree.Map[uint64, *absentee]
	// byKey has the same absentees by semaphore.
	// Invariant: no set is empty.
	byKey map[string]*holderSet[*absentee]
	// lastOrder is the order of the absentee that was added last.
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

// makeAbsent keeps the position of a holder. It does nothing if sem never assigned the arrival, so a caller can pass 0
// for a holder that has no position to keep.
func (s *State) makeAbsent(sem *semState, holder, groupName, owner string, arrival uint64) {
	if !sem.rec.assignedArrival(arrival) {
		return
	}
	stored := storedAbsentee{
		key:      sem.rec.name,
		holderID: strings.Clone(holder),
		group:    strings.Clone(groupName),
		owner:    strings.Clone(owner),
		arrival:  arrival,
		until:    s.now.add(micros(semaphore.HangUpGrace)),
	}
	a := &absentee{storedAbsentee: stored}
	s.absent.add(a)
	s.countMemory(sem, a.size())
	s.updateGroup(sem, groupName, func(g *group) { g.absent++ })
}

// removeAbsentee removes a, which may be nil.
func (s *State) removeAbsentee(a *absentee) {
	if a == nil {
		return
	}
	sem := s.byName[a.key]
	s.absent.remove(a)
	s.countMemory(sem, -a.size())
	s.updateGroup(sem, a.group, func(g *group) { g.absent-- })
}

// expireAbsentees removes the absentees whose grace period is over. No client is waiting to hear of that, so these
// deadlines are not part of NextDeadline. They are processed with whichever entry comes next.
func (s *State) expireAbsentees() {
	for {
		a := s.absent.oldest()
		if a == nil || a.until > s.now {
			return
		}
		s.removeAbsentee(a)
	}
}

// trimAbsentees removes the oldest absentees of sem until at most n remain. n must not be negative.
func (s *State) trimAbsentees(sem *semState, n int) {
	for s.absent.count(sem.rec.name) > n {
		s.removeAbsentee(s.absent.byKey[sem.rec.name].first())
	}
}

// evictAbsentees removes the oldest absentees until waiters and absentees together fit the queue limits. Call it after
// adding a waiter to sem. The room for absentees is never negative, because checkQueueLimits has admitted that waiter.
func (s *State) evictAbsentees(sem *semState) {
	s.trimAbsentees(sem, s.limits.MaxWaiters-sem.waiterCount())

	room := s.limits.MaxWaitersAll - int(s.stats.Waiters)
	for s.absent.all.Len() > room {
		s.removeAbsentee(s.absent.oldest())
	}
}
