package fsm

import (
	"math"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// scheduler decides which group of a semaphore gets the next grant. It also enforces the rate and the pause (rate.go).
// The order is weighted max-min fairness, with round robin among equals:
//
//  1. A group is eligible if its first waiter fits within the group's limit.
//  2. The eligible group with the smallest share is next. The share is permits held / weight, rounded down.
//  3. Equal shares take turns. A group goes to the end of the round when it starts to wait, when its share
//     changes, and when it has taken as many permits as its weight.
//
// With one group, these rules amount to a single queue. So a semaphore gets a scheduler only when it first needs one,
// and is called plain until then. testdata/groups.txt has examples.
type scheduler struct {
	// Written to snapshots.

	storedScheduler
	// starts has the grants that count toward the rate: those of the last period. They are keyed by token,
	// which is also the order of their times.
	// Invariant: it is empty if there is no rate.
	starts btree.Map[int64, start]
	groups btree.Map[uint64, storedGroup] // by ID

	// Derived. clone does not copy what these fields point to, which is safe because snapshots never read them.

	// Invariant: policy == policyOf(the semaphore's settings).
	policy
	// Invariant: permitsInWindow is the sum of the permits in starts.
	permitsInWindow int64
	// Invariant: byName has one group for each item of groups.
	byName shrinkingMap[string, *group]
	// Invariant: eligible has exactly the groups of rule 1, ordered by rules 2 and 3. See track. During a review it
	// may be out of date, and must not affect anything, because a node that restores a snapshot computes it anew.
	eligible heap[*group]
	// listedGroups is the number of groups that clients see.
	listedGroups int64
}

// smallDegree gives a B-tree nodes of at most 15 items. It is for large items: a node keeps its capacity when items
// leave, and with the default of 63, a tree that was once full would take far more memory than the quota counts.
const smallDegree = 8

func newScheduler() *scheduler {
	return &scheduler{
		starts: *btree.NewMap[int64, start](smallDegree),
		groups: *btree.NewMap[uint64, storedGroup](smallDegree),
	}
}

// mutableScheduler returns the scheduler of sem for modification, and creates it if needed.
func (s *State) mutableScheduler(sem *semState) *scheduler {
	rec := s.mutable(sem)
	if rec.scheduler != nil {
		return rec.scheduler
	}

	// Everything that the plain semaphore has belongs to the group "".
	rec.scheduler = newScheduler()
	s.countMemory(sem, schedulerBytes)
	s.updateGroup(sem, "", func(g *group) {
		g.held = sem.taken()
		g.absent = s.absent.count(rec.name)
		if rec.queue != nil {
			g.queue = *rec.queue.Copy() // in constant time
		}
	})
	return rec.scheduler
}

// clone returns a copy that can be modified while a snapshot reads sc. The derived fields stay shared.
func (sc *scheduler) clone() *scheduler {
	c := *sc
	c.starts = *c.starts.Copy()
	c.groups = *c.groups.Copy()
	return &c
}

func (sc *scheduler) nextSerial() uint64 {
	sc.serial++
	return sc.serial
}

func (sc *scheduler) addGroup(stored storedGroup) *group {
	g := &group{storedGroup: stored, index: notInHeap}
	sc.byName.set(stored.name, g)
	sc.groups.Set(stored.id, stored)
	return g
}

// track adds g to sc.eligible if it is eligible, and counts it in sc.listedGroups if it is listed. Both depend on the
// state of g, so call untrack before changing g, and track afterwards.
func (sc *scheduler) track(g *group) {
	if w := g.head(); w != nil && sc.withinLimit(g, w.permits) {
		sc.eligible.push(g)
	}
	if g.listed() {
		sc.listedGroups++
	}
}

// untrack undoes track.
func (sc *scheduler) untrack(g *group) {
	if g.index != notInHeap {
		sc.eligible.remove(g)
	}
	if g.listed() {
		sc.listedGroups--
	}
}

// limit returns the number of permits that g may hold, or semaphore.NoLimit. g is nil for a new group.
func (sc *scheduler) limit(g *group) int64 {
	if g != nil && g.limit.Set {
		return g.limit.Value
	}
	if sc.groupLimit > 0 {
		return sc.groupLimit
	}
	return semaphore.NoLimit
}

// withinLimit reports whether g may hold that many more permits.
func (sc *scheduler) withinLimit(g *group, permits int64) bool {
	limit := sc.limit(g)
	return limit == semaphore.NoLimit || g.held+permits <= limit
}

// usesGroups reports whether sem has ever had a named group, or has a GROUPLIMIT.
func (sem *semState) usesGroups() bool {
	sc := sem.rec.scheduler
	return sc != nil && (sc.multiTenant || sc.groupLimit > 0)
}

// nextWaiter returns the waiter that gets the next grant, or nil if none is eligible or a review is under way.
func (sem *semState) nextWaiter() *waiter {
	if sem.waiters == nil || sem.rec.reviewing {
		return nil
	}
	sc := sem.rec.scheduler
	if sc == nil {
		_, first, _ := sem.rec.queue.Min()
		return first
	}
	if len(sc.eligible) == 0 {
		return nil
	}
	return sc.eligible[0].head()
}

// wouldBeNext reports whether a request would be the next waiter if it were queued with the given sort key.
func (sem *semState) wouldBeNext(req *semaphore.Acquire, sortKey uint64) bool {
	// The request must be the first in its group.
	if queue := sem.queueOf(req.Group); queue != nil {
		if first, _, found := queue.Min(); found && first <= sortKey {
			return false
		}
	}

	// Its group must also be the next group. In a plain semaphore, the only possible rival is the group "".
	sc := sem.rec.scheduler
	if sc == nil {
		if sem.waiters == nil || req.Group == "" {
			return true
		}
		// The request would create a group with share 0 at the end of the round. That group goes first only if the
		// group "" has a larger share, which it has if it holds any permits.
		return sem.taken() > 0
	}

	// g is a copy of the group as it would be with the request in its queue.
	var g group
	if existing := sc.byName.get(req.Group); existing != nil {
		g = *existing
	}
	if !g.inRound() {
		g.turn = math.MaxUint64 // it would join at the end of the round
	}
	if !sc.withinLimit(&g, req.Permits) {
		return false
	}
	return len(sc.eligible) == 0 || !sc.eligible[0].before(&g)
}

// queueOf returns the waiters of a group by sort key. It may return nil if there are none.
func (sem *semState) queueOf(name string) *btree.Map[uint64, *waiter] {
	sc := sem.rec.scheduler
	if sc == nil && name == "" {
		return sem.rec.queue
	}
	if sc == nil || sc.byName.get(name) == nil {
		return nil
	}
	return &sc.byName.get(name).queue
}
