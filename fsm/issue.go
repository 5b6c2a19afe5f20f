package fsm

import "github.com/semserver/semserver/semaphore"

// charge counts permits toward their group. Call it before the request leaves the queue, so that the group
// keeps its turn.
func (s *State) charge(m *sem, name string, permits int64) {
	s.updateGroup(m, name, func(g *group) {
		g.held += permits
		g.taken += permits
	})
}

// free returns the permits of a group to the semaphore.
func (s *State) free(m *sem, name string, slots []semaphore.Range) {
	m.slots.put(slots)
	s.updateGroup(m, name, func(g *group) { g.held -= width(slots) })
}

// issue assigns slots, a token and a lease to g, and adds it to m. The caller has charged its group.
func (s *State) issue(m *sem, g *grant, permits, length int64) {
	g.setSlots(m.slots.take(permits, g.one[:0]))
	s.startLease(m, g, length)
	s.addGrant(m, g)
	if m.rec.policy().rate > 0 {
		s.mutableScheduler(m).addStart(start{token: g.token, at: s.now, permits: permits})
	}
	s.stats.Granted++
}

// startLease assigns a fencing token and starts the lease. All semaphores share one token counter. It keeps
// up with the wall clock, so that tokens still increase after the cluster has lost its data.
func (s *State) startLease(m *sem, g *grant, length int64) {
	s.lastToken = max(s.lastToken+1, s.wall)
	s.mutable(m).lastToken = s.lastToken
	g.token, g.granted, g.length = s.lastToken, s.now, length
	g.end = m.rec.leaseEnd(s.now, s.now, length)
}

// addGrant adds a grant. The caller has allocated its slots.
func (s *State) addGrant(m *sem, g *grant) {
	rec := s.mutable(m)
	g.epoch = s.epoch
	rec.grants.Load(g.token, g) // like Set, but fast for the highest key
	m.grants.add(g)
	n := g.permits()
	m.inUse += n
	s.stats.InUse += n
	s.stats.Holders++
}

// updateGrant applies change to g, or to a copy if a snapshot shares g. The token must not change.
func (s *State) updateGrant(m *sem, g *grant, change func(g *grant)) {
	rec := s.mutable(m)
	if g.epoch != s.epoch {
		c := new(*g)
		c.epoch = s.epoch
		m.grants.replace(g, c)
		rec.grants.Set(c.token, c)
		g = c
	}
	change(g)
	m.grants.heap.fix(g)
}

// removeGrant removes a grant. The caller frees or quarantines its slots.
func (s *State) removeGrant(m *sem, g *grant) {
	rec := s.mutable(m)
	rec.grants.Delete(g.token)
	m.grants.remove(g)
	n := g.permits()
	m.inUse -= n
	s.stats.InUse -= n
	s.stats.Holders--
	if m.unused() {
		rec.unusedSince = min(s.now, g.deadline())
	}
}

// undoGrant removes an undelivered grant, frees its slots, and reverts its start and its counter.
func (s *State) undoGrant(m *sem, g *grant) {
	s.removeGrant(m, g)
	s.free(m, g.group(), g.slots())
	if m.rec.policy().rate > 0 {
		s.mutableScheduler(m).removeStart(g.token)
	}
	s.stats.Revoked++
	switch counters := &s.mutable(m).counters; g.origin {
	case originReissue:
		counters.renewals--
	case originQueue:
		counters.grantsWaited--
	default:
		counters.grantsImmediate--
	}
}
