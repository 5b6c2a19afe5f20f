package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// group is one tenant of a semaphore. Modify it only through State.updateGroup.
//
// Invariant: a group exists only while listed or inRound is true.
type group struct {
	// Invariant: scheduler.groups has an equal copy, for snapshots.
	storedGroup
	// held is the number of permits in its grants and in quarantine.
	held int64
	// queue has its waiters by sort key. They are also in record.queue.
	queue btree.Map[uint64, *waiter]
	// absent is the number of its absentees.
	absent int
	// index is its place in scheduler.eligible.
	index int32
}

func (g *group) effectiveWeight() int64 { return max(1, g.weight.Value) }
func (g *group) share() int64           { return g.held / g.effectiveWeight() }
func (g *group) heapIndex() *int32      { return &g.index }

// inRound reports whether the group takes part in the round robin. A group with only absentees keeps its turn,
// because they may return.
func (g *group) inRound() bool { return g.queue.Len() > 0 || g.absent > 0 }

// listed reports whether clients see the group.
func (g *group) listed() bool { return g.held > 0 || g.queue.Len() > 0 || g.override != override{} }

func (g *group) before(other *group) bool {
	if g.share() != other.share() {
		return g.share() < other.share()
	}
	return g.turn < other.turn
}

// head returns the first waiter, or nil.
func (g *group) head() *waiter {
	_, w, _ := g.queue.Min()
	return w
}

// updateGroup applies change to a group, and then moves the group to its place in the round. It creates the
// group if needed, and deletes it if it is left unused. It does nothing for the only group of a plain semaphore.
func (s *State) updateGroup(m *sem, name string, change func(g *group)) {
	if m.rec.scheduler == nil && name == "" {
		return
	}
	sc := s.mutableScheduler(m)
	g := sc.byName[name]
	if g == nil {
		g = sc.addGroup(storedGroup{id: sc.nextSerial(), name: strings.Clone(name)})
	}
	if name != "" {
		sc.multiTenant = true
	}

	shareBefore := g.share()
	wasInRound := g.inRound()
	sc.untrack(g)
	change(g)

	if !g.listed() && !g.inRound() {
		delete(sc.byName, name)
		sc.groups.Delete(g.id)
		return
	}

	// Rule 3 of the scheduler.
	turnIsOver := g.share() != shareBefore || g.taken >= g.effectiveWeight()
	if !wasInRound || turnIsOver {
		g.turn = sc.nextSerial()
		g.taken = 0
	}
	sc.groups.Set(g.id, g.storedGroup)
	sc.track(g)
}

// setGroup changes the override of a group. Holders keep their permits.
func (s *State) setGroup(q *semaphore.SetGroup) semaphore.Reply {
	given := override{limit: q.Limit, weight: q.Weight}
	if err := given.check(); err != nil {
		return reject(err)
	}
	m := s.expireAndGet(q.Key)
	if m == nil {
		return reject(semaphore.ErrNoSemaphore)
	}
	if m.rec.implicit {
		s.confirm(m, semaphore.OptionalDuration{}) // the default IDLE would delete the override
	}

	sc := s.mutableScheduler(m) // even the group "" needs one to have an override
	s.updateGroup(m, q.Group, func(g *group) {
		if q.Reset {
			g.override = override{}
		}
		if q.Limit.Set {
			g.limit = q.Limit
		}
		if q.Weight.Set {
			g.weight = q.Weight
		}
	})

	if g := sc.byName[q.Group]; g != nil {
		s.rejectTooLarge(m, g.queue.Values())
	}
	s.grantWaiters(m)
	return semaphore.Reply{}
}

func (o override) check() *semaphore.Error {
	if o.limit.Value < 0 || o.limit.Value > semaphore.MaxCapacity {
		return semaphore.OutOfRange("LIMIT")
	}
	if o.weight.Set && (o.weight.Value < 1 || o.weight.Value > semaphore.MaxWeight) {
		return semaphore.OutOfRange("WEIGHT")
	}
	return nil
}
