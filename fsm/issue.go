package fsm

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// charge counts permits toward their group. Call it before the request leaves the queue, so that the group
// keeps its turn.
func (s *State) charge(m *sem, groupName string, permits int64) {
	s.updateGroup(m, groupName, func(g *group) {
		g.held += permits
		g.taken += permits
	})
}

// free returns the permits of a group to the semaphore.
func (s *State) free(m *sem, groupName string, slots []semaphore.Range) {
	m.slots.put(slots)
	s.updateGroup(m, groupName, func(g *group) { g.held -= width(slots) })
}

// issue assigns slots, a token and a lease (in microseconds) to g, and adds g to m. The caller must have called
// charge. Permits are handed out nowhere else.
func (s *State) issue(m *sem, g *grant, permits, lease int64) {
	if permits > m.available() {
		// Stopping the node is better than letting too many holders reach the resource.
		panic(fmt.Sprintf("fsm: semaphore %q: grant of %d permits with %d in use and %d in quarantine exceeds the capacity %d",
			m.rec.name, permits, m.inUse, m.quarantined, m.rec.capacity))
	}

	g.setSlots(m.slots.take(permits, g.oneRange[:0]))
	s.startLease(m, g, lease)
	s.addGrant(m, g)
	if m.rec.policy().rate > 0 {
		s.mutableScheduler(m).addStart(start{token: g.token, at: s.now, permits: permits})
	}
	s.stats.Granted++
}

// startLease assigns a fencing token and starts the lease.
func (s *State) startLease(m *sem, g *grant, length int64) {
	// All semaphores share one token counter. It keeps up with the wall clock, so that tokens still increase
	// after the cluster has lost its data.
	s.lastToken = max(s.lastToken+1, s.wall)
	s.mutable(m).lastToken = s.lastToken
	g.token = s.lastToken

	g.granted = s.now
	g.length = length
	g.end = m.rec.leaseEnd(g.granted, s.now, length)
}

// addGrant adds a grant that has its slots and the highest token of m.
func (s *State) addGrant(m *sem, g *grant) {
	g.epoch = s.epoch
	s.mutable(m).grants.Load(g) // like Set, but fast for the highest key
	m.grants.add(g)

	permits := g.permits()
	m.inUse += permits
	s.stats.InUse += permits
	s.stats.Holders++
}

// updateGrant applies change to g, or to a copy if a snapshot may share g. So the caller's g may not show the change.
// The token must not change.
func (s *State) updateGrant(m *sem, g *grant, change func(g *grant)) {
	rec := s.mutable(m)
	if g.epoch != s.epoch {
		copied := *g
		copied.epoch = s.epoch
		m.grants.replace(g, &copied)
		rec.grants.Set(&copied)
		g = &copied
	}
	change(g)
	m.grants.heap.fix(g)
}

// removeGrant removes a grant. The caller frees or quarantines its slots.
func (s *State) removeGrant(m *sem, g *grant) {
	rec := s.mutable(m)
	rec.grants.Delete(g)
	m.grants.remove(g)

	permits := g.permits()
	m.inUse -= permits
	s.stats.InUse -= permits
	s.stats.Holders--

	if m.unused() {
		rec.unusedSince = min(s.now, g.deadline()) // the sweep may be late
	}
}

// undoGrant removes an undelivered grant, frees its slots, and no longer counts it toward the rate and the
// statistics.
func (s *State) undoGrant(m *sem, g *grant) {
	s.removeGrant(m, g)
	s.free(m, g.group(), g.slots())
	if m.rec.policy().rate > 0 {
		s.mutableScheduler(m).removeStart(g.token)
	}
	s.stats.Revoked++

	counters := &s.mutable(m).counters
	switch g.origin {
	case originImmediate:
		counters.grantsImmediate--
	case originQueue:
		counters.grantsWaited--
	case originReissue:
		counters.renewals--
	}
}
