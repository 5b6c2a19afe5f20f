package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// group is one tenant of a semaphore. Modify it only through State.updateGroup.
//
// Invariant: a group exists only while it is in use, or its place is placeIdle.
type group struct {
	// Invariant: scheduler.groups has an equal copy, for snapshots.
	storedGroup
	// held is the number of permits in its grants and in quarantine.
	held int64
	// queue has its waiters by sort key. They are also in record.queue.
	queue btree.Map[uint64, *waiter]
	// absent is the number of its absentees.
	absent int
	// index is its index in the heap of its place.
	index int32
}

// effectiveWeight returns the weight of the group's override, or the default of 1.
func (g *group) effectiveWeight() int64 { return max(1, g.weight.Value) }

// share is what the scheduler tries to keep equal between groups: the permits held per unit of weight.
func (g *group) share() int64 { return g.held / g.effectiveWeight() }

func (g *group) heapIndex() *int32 { return &g.index }

// inRound reports whether the group takes part in the round robin. A group with only absentees keeps its turn,
// because they may return.
func (g *group) inRound() bool { return g.queue.Len() > 0 || g.absent > 0 }

// listed reports whether the group appears in SEM.GROUPS.
func (g *group) listed() bool {
	if g.held > 0 || g.queue.Len() > 0 {
		return true
	}
	return g.override != override{} || g.throttle.hasBucket() || g.throttle.closed
}

func (g *group) unused() bool { return !g.listed() && !g.inRound() }

func (g *group) ranked() bool { return g.place == placeByTime || g.place == placeByShare }

// head returns the first waiter, or nil.
func (g *group) head() *waiter {
	_, w, _ := g.queue.Min()
	return w
}

// updateGroup applies change to a group, and then moves the group to its place. It creates the group if needed, and
// deletes it if change leaves it unused and it can be forgotten.
//
// A plain semaphore does not store its only group, "". For that group, updateGroup does not call change.
func (s *State) updateGroup(sem *semState, name string, change func(g *group)) {
	if sem.rec.scheduler == nil && name == "" {
		return
	}
	sc := s.mutableScheduler(sem)
	g := sc.byName.get(name)
	if g == nil {
		g = sc.addGroup(storedGroup{id: sc.nextSerial(), name: strings.Clone(name)})
		s.countMemory(sem, sizeOfGroup(name))
	}
	if name != "" {
		sc.multiTenant = true
	}

	shareBefore := g.share()
	wasInRound := g.inRound()
	sc.untrack(g)
	change(g)

	if g.unused() && sc.canForget(g, s.now) {
		sc.byName.delete(name)
		sc.groups.Delete(g.id)
		s.countMemory(sem, -sizeOfGroup(name))
		return
	}

	// Send the group to the end of the round if it has just joined, or has used up its turn (rule 2 of ranking).
	turnIsOver := g.share() != shareBefore || g.taken >= g.effectiveWeight()
	if !wasInRound || turnIsOver {
		g.turn = sc.nextSerial()
		g.taken = 0
	}
	sc.choosePlace(g)
	sc.groups.Set(g.id, g.storedGroup)
	sc.groupsFullAt = max(sc.groupsFullAt, g.throttle.fullAt())
	sc.track(g)
}

// refreshGroup moves or deletes a group after something outside it has changed.
func (s *State) refreshGroup(sem *semState, name string) { s.updateGroup(sem, name, func(*group) {}) }

// setGroup changes the override of a group. Holders keep their permits.
func (s *State) setGroup(req *semaphore.SetGroup) semaphore.Reply {
	if err := req.CheckRanges(); err != nil {
		return reject(err)
	}
	sem, err := s.findToChange(req.Key, req.IfRevision)
	if err != nil {
		return reject(err)
	}

	growth := growthForScheduler(sem)
	storesGroup := req.Limit.Set || req.Weight.Set || req.Rate.Amount > 0 || req.Budget.Amount > 0
	if storesGroup {
		growth = max(growth, growthForGroup(sem, req.Group))
	}
	if err := s.checkMemory(growth); err != nil {
		return reject(err)
	}

	before := sem.groupSetup(req.Group)
	if sem.rec.implicit {
		s.confirm(sem, semaphore.OptionalDuration{})
	}

	s.overrideGroup(sem, req)
	s.revise(sem)

	s.reportSetup(semaphore.Change{
		Kind:     semaphore.ChangeGroup,
		Key:      req.Key,
		User:     req.User,
		Group:    req.Group,
		HasGroup: true,
		Before:   before,
		After:    sem.groupSetup(req.Group),
	})

	limitChanges := req.Limit.Set || req.Budget.Set || req.Reset
	if g := sem.rec.scheduler.byName.get(req.Group); limitChanges && g != nil && g.queue.Len() > 0 {
		s.startReview(sem)
	}
	s.grantWaiters(sem)
	return semaphore.Reply{}
}

// overrideGroup stores the values of req in its group. It does not serve or review the waiters.
func (s *State) overrideGroup(sem *semState, req *semaphore.SetGroup) {
	s.mutableScheduler(sem) // without a scheduler, updateGroup would ignore the group ""
	s.updateGroup(sem, req.Group, func(g *group) {
		kept := semaphore.Settings{Rate: g.throttle.rate.limit, Budget: g.throttle.budget.limit}
		if req.Reset {
			g.override = override{}
			kept = semaphore.Settings{}
		}
		if req.Limit.Set {
			g.limit = req.Limit
		}
		if req.Weight.Set {
			g.weight = req.Weight
		}

		// Configure the buckets only once, so that a bucket which a reset states again keeps its level.
		g.throttle.configure(s.now, kept.Rate.With(req.Rate), kept.Budget.With(req.Budget))
	})
}

// check returns an error unless a SetGroup can have stored o.
func (o override) check() *semaphore.Error {
	if !o.weight.Set && o.weight.Value != 0 {
		return semaphore.OutOfRange("WEIGHT") // CheckRanges ignores such a value, but effectiveWeight does not
	}
	return semaphore.SetGroup{Limit: o.limit, Weight: o.weight}.CheckRanges()
}
