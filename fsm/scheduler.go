package fsm

import (
	"math"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// scheduler decides which group of a semaphore is next (weighted max-min fairness, with round robin among
// equals), and when it may start (rate.go):
//
//  1. A group is eligible if its first waiter fits within the group's limit.
//  2. The eligible group with the smallest share is next. The share is permits held / weight, rounded down.
//  3. Equal shares take turns. A group goes to the end of the round when it starts to wait, when its share
//     changes, and when it has taken as many permits as its weight.
//
// With one group this is a FIFO queue. So a plain semaphore has no scheduler, until it first needs one.
type scheduler struct {
	// Written to snapshots.
	storedScheduler
	starts btree.Map[int64, start]        // the grants of the last period, by token
	groups btree.Map[uint64, storedGroup] // by ID

	// Derived. Snapshots share these fields but do not read them.
	policy
	permitsInWindow int64 // the sum over starts
	byName          map[string]*group
	eligible        heap[*group]
	listedGroups    int64 // see group.listed
}

func newScheduler() *scheduler { return &scheduler{byName: make(map[string]*group)} }

// mutableScheduler returns the scheduler of m for modification, and creates it if needed.
func (s *State) mutableScheduler(m *sem) *scheduler {
	rec := s.mutable(m)
	if rec.scheduler == nil {
		rec.scheduler = newScheduler()
		s.updateGroup(m, "", func(g *group) {
			g.held, g.absent = m.inUse+m.quarantined, s.absent.count(rec.name)
			for _, w := range m.queued() {
				g.queue.Load(w.sortKey, w)
			}
		})
	}
	return rec.scheduler
}

func (sc *scheduler) clone() *scheduler {
	c := *sc
	c.starts, c.groups = *c.starts.Copy(), *c.groups.Copy()
	return &c
}

func (sc *scheduler) nextSerial() uint64 {
	sc.serial++
	return sc.serial
}

func (sc *scheduler) addGroup(rec storedGroup) *group {
	g := &group{storedGroup: rec, index: notInHeap}
	sc.byName[rec.name] = g
	sc.groups.Set(rec.id, rec)
	return g
}

// track adds g to the eligible groups and to the count of listed ones, if it qualifies.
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
	switch {
	case g != nil && g.limit.Set:
		return g.limit.Value
	case sc.groupLimit > 0:
		return sc.groupLimit
	}
	return semaphore.NoLimit
}

func (sc *scheduler) withinLimit(g *group, permits int64) bool {
	limit := sc.limit(g)
	return limit == semaphore.NoLimit || g.held+permits <= limit
}

// nextWaiter returns the waiter that gets the next grant, or nil if none is eligible.
func (m *sem) nextWaiter() (w *waiter) {
	switch sc := m.rec.scheduler; {
	case sc == nil && m.waiters != nil:
		_, w, _ = m.rec.queue.Min()
	case sc != nil && len(sc.eligible) > 0:
		w = sc.eligible[0].head()
	}
	return w
}

// wouldBeNext reports whether nextWaiter would return a request if it were queued at the given position.
func (m *sem) wouldBeNext(a *semaphore.Acquire, position uint64) bool {
	if queue := m.queueOf(a.Group); queue != nil {
		if first, _, found := queue.Min(); found && first <= position {
			return false
		}
	}
	sc := m.rec.scheduler
	if sc == nil {
		// A new group has share 0. It precedes the default group if that holds permits.
		return m.waiters == nil || a.Group == "" || m.inUse+m.quarantined > 0
	}
	var g group
	if existing := sc.byName[a.Group]; existing != nil {
		g = *existing
	}
	if !g.inRound() {
		g.turn = math.MaxUint64
	}
	return sc.withinLimit(&g, a.Permits) && (len(sc.eligible) == 0 || !sc.eligible[0].before(&g))
}

// queueOf returns the waiters of a group by position. It may return nil if there are none.
func (m *sem) queueOf(name string) *btree.Map[uint64, *waiter] {
	switch sc := m.rec.scheduler; {
	case sc == nil && name == "":
		return m.rec.queue
	case sc != nil && sc.byName[name] != nil:
		return &sc.byName[name].queue
	}
	return nil
}
