package fsm

// ranking orders the eligible groups of a semaphore. It has two orders, because either of two things can be scarce.
//
// Permits are shared by weighted max-min fairness, with round robin among equals:
//
//  1. The group with the smallest share is first. The share is permits held / weight, rounded down.
//  2. Equal shares take turns. A group goes to the end of the round when it starts to wait, when its share changes,
//     and when it has taken as many permits as its weight (see State.updateGroup).
//
// A rate or a budget is shared by start-time fair queuing (Goyal, Vin and Cheng, 1996):
//
//  3. The group with the lowest virtual time is first, and equal groups take turns.
//  4. A grant adds its price / weight to the group's virtual time. The price is the time that the slower bucket needs
//     to refill the grant.
//  5. A group that enters this order is raised to the ranking's own virtual time, so it cannot save up.
//
// The two are combined like this:
//
//  6. A group is crowding if its share is at least the number of free permits. It then moves to the order by share,
//     which applies only while the order by time is empty. Without this, long calls would end up with all permits.
//  7. Without a rate or budget, every group counts as crowding.
//
// Groups move lazily, so a grant takes O(log groups), amortized. See toPassOver and toReadmit.
type ranking struct {
	// now follows the virtual time of the groups that are served. It is the only field that snapshots contain.
	// Invariant: it never decreases.
	now virtualTime
	// paced means that the semaphore has a rate or a budget.
	paced bool

	// Invariant: the heaps have the groups whose place is placeByTime and placeByShare.
	byTime  heap[timeOrder]
	byShare heap[shareOrder]
	// Invariant: weight is the sum of the weights of the groups in both heaps.
	weight int64
}

// timeOrder and shareOrder are a group with the order of one heap.
type (
	timeOrder  struct{ *group }
	shareOrder struct{ *group }
)

func (g timeOrder) before(other timeOrder) bool {
	if g.virtual != other.virtual {
		return g.virtual.before(other.virtual)
	}
	return g.turn < other.turn
}

func (g shareOrder) before(other shareOrder) bool {
	if g.share() != other.share() {
		return g.share() < other.share()
	}
	return g.turn < other.turn
}

// add inserts a group whose place is placeByTime or placeByShare. The group must not change until it is removed.
func (r *ranking) add(g *group) {
	r.weight += g.effectiveWeight()
	if g.place == placeByTime {
		r.byTime.push(timeOrder{g})
		return
	}
	r.byShare.push(shareOrder{g})
}

func (r *ranking) remove(g *group) {
	r.weight -= g.effectiveWeight()
	if g.place == placeByTime {
		r.byTime.remove(timeOrder{g})
		return
	}
	r.byShare.remove(shareOrder{g})
}

// admit chooses the place of a group that has become eligible, or is no longer crowding. It does not add the group.
func (r *ranking) admit(g *group) {
	if !r.paced {
		g.place = placeByShare
		return
	}
	g.place = placeByTime
	r.raise(g)
}

func (r *ranking) raise(g *group) { g.virtual = later(g.virtual, r.now) }

func (r *ranking) crowding(g *group, free int64) bool { return !r.paced || g.share() >= free }

// toPassOver returns a group that must move to the order by share before first is valid, or nil.
func (r *ranking) toPassOver(free int64) *group {
	if len(r.byTime) == 0 || !r.crowding(r.byTime[0].group, free) {
		return nil
	}
	return r.byTime[0].group
}

// toReadmit returns a group that may return to the order by time, or nil. Readmit only one group for each grant.
// Otherwise all groups could move back and forth whenever the number of free permits changes by one.
func (r *ranking) toReadmit(free int64) *group {
	if len(r.byShare) == 0 || r.crowding(r.byShare[0].group, free) {
		return nil
	}
	return r.byShare[0].group
}

// first returns the group that gets the next grant, or nil if there is none.
func (r *ranking) first() *group {
	if len(r.byTime) > 0 {
		return r.byTime[0].group
	}
	if len(r.byShare) > 0 {
		return r.byShare[0].group
	}
	return nil
}

// wouldBeFirst reports whether g would be first if it were eligible. It may change g, which must be a copy.
func (r *ranking) wouldBeFirst(g *group, free int64) bool {
	if !g.ranked() {
		r.admit(g)
	}
	if g.place == placeByTime && !r.crowding(g, free) {
		return len(r.byTime) == 0 || !r.byTime[0].before(timeOrder{g})
	}
	if len(r.byTime) > 0 {
		return false
	}
	return len(r.byShare) == 0 || !r.byShare[0].before(shareOrder{g})
}

// charge accounts for a grant to g, which must have been removed. last means that g has no other waiter.
func (r *ranking) charge(g *group, price int64, last bool) {
	// A refund can take a waiting group below r.now. It keeps that credit, or its estimates would decide its share.
	if g.place != placeByTime || g.virtual.era != r.now.era {
		r.raise(g)
	}

	// If every group leaves after one grant, no group that is served is ever ahead of r.now. So r.now must also move
	// by itself, or a stream of new groups would starve a group that has been served before. But it must not do so at
	// every grant: refunds do not take it back, so it would run away from the groups that keep waiting.
	if last {
		const damping = 4
		r.now = r.now.advance(price, damping*(r.weight+g.effectiveWeight()))
	}
	r.now = later(r.now, g.virtual)
	g.virtual = g.virtual.advance(price, g.effectiveWeight())

	if r.now.nanos > maxVirtualNanos {
		r.startEra()
	}
}

// settle corrects the price of an earlier grant to g, which must have been removed.
func (r *ranking) settle(g *group, difference int64) {
	if difference > 0 && g.place != placeByTime {
		r.raise(g) // otherwise the next raise would forgive the charge
	}
	g.virtual = g.virtual.add(difference / g.effectiveWeight())
}

// maxVirtualNanos ends an era long before the virtual times of groups could overflow.
const maxVirtualNanos = 1 << 62

// startEra forgets who is ahead, in constant time. Each group starts again from the ranking's virtual time when it is
// next admitted or served.
func (r *ranking) startEra() { r.now = virtualTime{era: r.now.era + 1} }

func (t virtualTime) before(other virtualTime) bool {
	if t.era != other.era {
		return t.era < other.era
	}
	return t.nanos < other.nanos
}

func (t virtualTime) add(nanos int64) virtualTime {
	return virtualTime{era: t.era, nanos: addSaturating(t.nanos, nanos)}
}

// advance adds price / weight, but at least 1 ns. A token of a large budget can cost less than that, and a group whose
// time stood still would starve the others.
func (t virtualTime) advance(price, weight int64) virtualTime { return t.add(max(1, price/weight)) }

func later(a, b virtualTime) virtualTime {
	if a.before(b) {
		return b
	}
	return a
}
