package fsm

import (
	"errors"
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// group is one tenant of a semaphore. Modify it only through State.updateGroup.
//
// Invariant: a group exists only while it is active or in the round, or its place is placeAsleep or placeIdle.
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

func (g *group) HeapIndex() *int32 { return &g.index }

// inRound reports whether the group takes part in the round robin. A group with only absentees keeps its turn,
// because they may return.
func (g *group) inRound() bool { return g.queue.Len() > 0 || g.absent > 0 }

// active reports whether the group holds permits, waits or has an override.
func (g *group) active() bool { return g.held > 0 || g.queue.Len() > 0 || g.override != override{} }

// listed reports whether the group appears in SEM.GROUPS.
func (g *group) listed() bool { return g.active() || g.place == placeAsleep }

// sleeps reports whether the group needs a deadline: for its throttle to open, or to be forgotten. It cannot be forgotten
// before its buckets are full, because it would return with full ones.
func (g *group) sleeps(now Time) bool {
	if g.throttle.closed {
		return true
	}
	return !g.active() && g.throttle.fullAt() > now
}

// wakesAt returns the deadline of a group that sleeps.
func (g *group) wakesAt() Time {
	if g.throttle.closed {
		return g.throttle.readyAt()
	}
	return g.throttle.fullAt()
}

// unused reports whether the group differs from a new one in nothing but its virtual time.
func (g *group) unused(now Time) bool { return !g.active() && !g.inRound() && !g.sleeps(now) }

// ownBuckets returns the rate and the budget of the group's override. Either may be unset.
func (g *group) ownBuckets() (rate, budget semaphore.OptionalRate) {
	if g.ownsRate {
		rate = g.throttle.rate.limit
	}
	if g.ownsBudget {
		budget = g.throttle.budget.limit
	}
	return rate, budget
}

func (g *group) ranked() bool { return g.place == placeByTime || g.place == placeByShare }

// head returns the first waiter, or nil.
func (g *group) head() *waiter {
	_, w, _ := g.queue.Min()
	return w
}

// updateGroup applies change to a group, and then moves the group to its place. It creates the group if needed, and
// deletes it if change leaves it unused and it can be forgotten.
//
// The group first gets the current GROUPRATE and GROUPBUDGET, in case their review has not reached it yet.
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
	sc.catchUp(g, s.now)
	change(g)

	if g.unused(s.now) && !sc.ranking.isAhead(g) {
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
	sc.choosePlace(g, s.now)
	sc.groups.Set(g.id, g.storedGroup)
	sc.groupsFullAt = max(sc.groupsFullAt, g.throttle.fullAt())
	sc.track(g)
}

// refreshGroup moves or deletes a group after something outside it has changed.
func (s *State) refreshGroup(sem *semState, name string) { s.updateGroup(sem, name, func(*group) {}) }

// reviewGroups continues the review of the groups with a few of them.
func (s *State) reviewGroups(sem *semState) {
	s.steps--
	sc := s.mutableScheduler(sem)

	var page []*group
	next := list(sc.groups.Ascend, sc.reviewed, itemsPerStep, func(stored storedGroup) {
		page = append(page, sc.byName.get(stored.name))
	})
	sc.advanceReview(next)

	for _, g := range page {
		if sc.isOutdated(g) {
			s.steps--
			s.refreshGroup(sem, g.name)
		} else {
			sc.groupsFullAt = max(sc.groupsFullAt, g.throttle.fullAt())
		}
	}
}

// applyDefaults gives a group the current GROUPRATE and GROUPBUDGET, if their review has not reached it yet.
func (s *State) applyDefaults(sem *semState, name string) {
	g := sem.findGroup(name)
	if g == nil || !sem.rec.scheduler.isOutdated(g) {
		return
	}
	s.refreshGroup(sem, name)
	s.grantWaiters(sem)
}

// groupChain describes the latest SetGroup that the current batch has executed. See SetGroup.Chained.
type groupChain struct {
	named  int64 // its IfRevision
	result int64 // the revision that it has left. No other semaphore has that, and any other change replaces it.
}

// expected returns the revision that the semaphore must have for req.
func (c groupChain) expected(req *semaphore.SetGroup) int64 {
	if req.Chained && req.IfRevision != 0 && req.IfRevision == c.named {
		return c.result
	}
	return req.IfRevision
}

// setGroup changes the override of a group. Holders keep their permits.
func (s *State) setGroup(req *semaphore.SetGroup) semaphore.Reply {
	// Another pipeline begins. If this request fails, the rest of it must not continue the chain of the previous one.
	if !req.Chained {
		s.chain = groupChain{}
	}
	if err := req.CheckRanges(); err != nil {
		return reject(err)
	}
	sem, err := s.findToChange(req.Key, s.chain.expected(req))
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
	s.chain = groupChain{named: req.IfRevision, result: sem.rec.revision}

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
	sc := s.mutableScheduler(sem) // without a scheduler, updateGroup would ignore the group ""
	s.updateGroup(sem, req.Group, func(g *group) {
		if req.Reset {
			g.override = override{}
		}
		if req.Limit.Set {
			g.limit = req.Limit
		}
		if req.Weight.Set {
			g.weight = req.Weight
		}

		rate, budget := g.ownBuckets()
		change := req.FillBursts(rate, budget)
		rate = rate.With(change.Rate)
		budget = budget.With(change.Budget)
		g.ownsRate = rate.Set
		g.ownsBudget = budget.Set

		// Configure the buckets only once, so that a bucket which a reset states again keeps its level.
		g.throttle.configure(s.now, sc.defaults.rate.With(rate), sc.defaults.budget.With(budget))
	})
}

// checkLimits returns an error unless the override and the throttle of a group from a snapshot or a backup keep their
// invariants.
func (g *storedGroup) checkLimits(now Time) error {
	if !g.weight.Set && g.weight.Value != 0 {
		return semaphore.OutOfRange("WEIGHT") // CheckRanges ignores such a value, but effectiveWeight does not
	}
	if err := (semaphore.SetGroup{Limit: g.limit, Weight: g.weight}).CheckRanges(); err != nil {
		return err
	}

	lacksRate := g.ownsRate && !g.throttle.rate.on()
	lacksBudget := g.ownsBudget && !g.throttle.budget.on()
	if lacksRate || lacksBudget || !g.throttle.valid(now) {
		return errors.New("group with an invalid throttle")
	}
	return nil
}
