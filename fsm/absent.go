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
//
// The absentees of a removed semaphore are orphans. Nobody can find them, and they expire like the others. Removing
// them with the semaphore would take too long.
type absentee struct {
	storedAbsentee        // immutable, because snapshots share it
	order          uint64 // its key in absentees.all
	index          int32  // its heap index in its set in absentees.byKey
}

func (a *absentee) holder() string              { return a.holderID }
func (a *absentee) Before(other *absentee) bool { return a.order < other.order }
func (a *absentee) HeapIndex() *int32           { return &a.index }

// canReturn reports whether a new Acquire of the holder gets the position that was kept for it. The request must be
// willing to wait, must name the same group, and must not tie with a current waiter.
func (a *absentee) canReturn(sem *semState, req *semaphore.Acquire) bool {
	return req.Wait > 0 && req.Group == a.group && !sem.occupied(sortKeyOf(a.arrival, req.Priority))
}

// absentees holds the absentees of all semaphores, so that a semaphore without any needs no memory for them.
type absentees struct {
	// all is in the order of hang-up, which is also the order of expiry.
	all btree.Map[uint64, *absentee]
	// byKey has the same absentees by semaphore, except for the orphans.
	// Invariant: no set is empty.
	byKey shrinkingMap[string, *holderSet[*absentee]]
	// lastOrder is the order of the absentee that was added last.
	lastOrder uint64
}

// index adds an absentee to byKey.
func (as *absentees) index(a *absentee) {
	if as.byKey.get(a.key) == nil {
		as.byKey.set(a.key, new(holderSet[*absentee]))
	}
	as.byKey.get(a.key).add(a)
}

// unindex undoes index.
func (as *absentees) unindex(a *absentee) {
	set := as.byKey.get(a.key)
	set.remove(a)
	if set.len() == 0 {
		as.byKey.delete(a.key)
	}
}

// find returns the absentee of a holder, or nil.
func (as *absentees) find(key, holder string) *absentee {
	if set := as.byKey.get(key); set != nil {
		return set.find(holder)
	}
	return nil
}

// count returns the number of absentees of a semaphore.
func (as *absentees) count(key string) int {
	if set := as.byKey.get(key); set != nil {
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
		semaphoreID: sem.rec.id,
		key:         sem.rec.name,
		holderID:    strings.Clone(holder),
		group:       strings.Clone(groupName),
		owner:       strings.Clone(owner),
		arrival:     arrival,
		until:       s.now.add(micros(semaphore.HangUpGrace)),
	}
	s.addAbsentee(&absentee{storedAbsentee: stored})
	s.updateGroup(sem, groupName, func(g *group) { g.absent++ })
}

// semaphoreOf returns the semaphore of an absentee, or nil for an orphan.
func (s *State) semaphoreOf(a *absentee) *semState {
	sem := s.byName.get(a.key)
	if sem == nil || sem.rec.id != a.semaphoreID {
		return nil
	}
	return sem
}

// addAbsentee adds a to the state, but not to its group.
func (s *State) addAbsentee(a *absentee) {
	s.absent.lastOrder++
	a.order = s.absent.lastOrder
	s.absent.all.Set(a.order, a)
	s.stats.Memory += a.size() // not part of semState.memory, because an absentee can outlive its semaphore

	if s.semaphoreOf(a) != nil {
		s.absent.index(a)
	}
}

// removeAbsentee removes a, which may be nil.
func (s *State) removeAbsentee(a *absentee) {
	if a == nil {
		return
	}
	s.absent.all.Delete(a.order)
	s.stats.Memory -= a.size()

	if sem := s.semaphoreOf(a); sem != nil {
		s.absent.unindex(a)
		s.updateGroup(sem, a.group, func(g *group) { g.absent-- })
		s.schedule(sem) // the group may have become idle
	}
}

// expireAbsentees removes the absentees whose grace period is over, as far as its steps allow. No client is waiting to
// hear of that, so these deadlines are not part of NextDeadline. They are processed with whichever entries come next.
func (s *State) expireAbsentees() {
	for ; s.steps > 0; s.steps-- {
		a := s.absent.oldest()
		if a == nil || a.until > s.now {
			return
		}
		s.removeAbsentee(a)
	}
}

// maxEvictions is the number of absentees that one request evicts for each queue limit. One would make up for what the
// request has added. The second reduces the excess after an operator has lowered the limit.
const maxEvictions = 2

// evictAbsentees removes the oldest absentees if waiters and absentees together exceed the queue limits. Call it after
// adding a waiter or an absentee to sem.
func (s *State) evictAbsentees(sem *semState) {
	room := max(0, s.limits.MaxWaiters-sem.waiterCount())
	excess := s.absent.count(sem.rec.name) - room
	for range min(excess, maxEvictions) {
		s.removeAbsentee(s.absent.byKey.get(sem.rec.name).first())
	}

	room = max(0, s.limits.MaxWaitersAll-int(s.stats.Waiters))
	excess = s.absent.all.Len() - room
	for range min(excess, maxEvictions) {
		s.removeAbsentee(s.absent.oldest())
	}
}
