package fsm

// issue makes a grant: token, slots and lease, from now.
func (s *State) issue(m *sem, g *grant, permits, length int64) {
	g.setSlots(m.slots.take(permits, g.one[:0]))
	s.startLease(m, g, length)
	s.addGrant(m, g)
	s.stats.Granted++
}

// startLease gives a grant a new token and a lease from now.
func (s *State) startLease(m *sem, g *grant, length int64) {
	s.lastToken = max(s.lastToken+1, s.wall)
	s.mutable(m).lastToken = s.lastToken
	g.token, g.granted, g.length = s.lastToken, s.now, length
	g.end = m.rec.leaseEnd(s.now, s.now, length)
}

// addGrant takes in a grant whose slots are taken.
func (s *State) addGrant(m *sem, g *grant) {
	rec := s.mutable(m)
	g.epoch = s.epoch
	rec.grants.Load(g.token, g) // a Set that is quick at the end of the tree, where the latest token goes
	m.grants.add(g)
	n := g.permits()
	m.inUse += n
	s.stats.InUse += n
	s.stats.Holders++
}

// updateGrant changes a grant: its fields, but not its token.
func (s *State) updateGrant(m *sem, g *grant, change func(g *grant)) {
	rec := s.mutable(m)
	if g.epoch != s.epoch {
		c := g.clone(s.epoch)
		m.grants.replace(g, c)
		rec.grants.Set(c.token, c)
		g = c
	}
	change(g)
	m.grants.heap.fix(g)
}

// removeGrant takes a grant out. What becomes of its slots is up to the caller.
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

// undoGrant takes back a grant as if it had not been made. Where it had renewed another with FRESH, that one
// stays counted, until it was fenced off: it was held.
func (s *State) undoGrant(m *sem, g *grant) {
	s.removeGrant(m, g)
	m.slots.put(g.slots())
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
