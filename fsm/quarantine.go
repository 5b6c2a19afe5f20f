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

// endQuarantine frees the slots whose quarantine ends first.
func (s *State) endQuarantine(m *sem) {
	rec := s.mutable(m)
	q, _ := rec.quarantine.PopMin()
	if rec.quarantine.Len() == 0 {
		rec.quarantine = nil
	}
	n := width(q.slots)
	s.free(m, q.group, q.slots)
	m.quarantined -= n
	s.stats.Quarantined -= n
}
