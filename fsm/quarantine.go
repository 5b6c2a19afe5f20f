package fsm

import "github.com/tidwall/btree"

func (s *State) addQuarantined(m *sem, q quarantined) {
	rec := s.mutable(m)
	if rec.quarantine == nil {
		rec.quarantine = btree.NewBTreeGOptions(quarantined.before, btree.Options{NoLocks: true})
	}
	rec.quarantine.Set(q)
	m.quarantined += width(q.slots)
	s.stats.Quarantined += width(q.slots)
}

// endQuarantine puts the permits that have been in quarantine for longest back into circulation.
func (s *State) endQuarantine(m *sem) {
	rec := s.mutable(m)
	p, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	n := width(p.slots)
	m.slots.put(p.slots)
	m.quarantined -= n
	s.stats.Quarantined -= n
}
