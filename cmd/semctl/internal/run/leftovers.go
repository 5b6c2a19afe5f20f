//go:build unix

package run

import (
	"cmp"
	"maps"
	"slices"
)

// leftovers returns the processes that may still be doing the work of a command that has exited, the oldest first. If it
// cannot tell them, it returns a stand-in for the command's process group.
func (s *scope) leftovers() []process {
	// A search misses a process whose parent starts it and exits meanwhile. So only two equal searches prove that none is left.
	var previous map[int]uint64
	for round := range maxRounds {
		found, _ := s.separateDaemons()
		if len(found) > 0 {
			slices.SortFunc(found, func(a, b process) int { return cmp.Or(cmp.Compare(a.start, b.start), a.pid-b.pid) })
			return found
		}
		hasUnseenGroup := s.Group != 0 && len(s.known) == 0 // as without /proc
		if round > 0 && maps.Equal(previous, s.known) && !hasUnseenGroup {
			return nil
		}
		previous = s.known
	}
	return []process{{pid: s.Group, name: "group"}}
}

// spareDaemonsInGroup takes the daemons that separateDaemons finds out of the scope.
func (s *scope) spareDaemonsInGroup() {
	_, daemons := s.separateDaemons()
	if len(daemons) == 0 {
		return
	}
	s.Spared = map[int]uint64{}
	for _, p := range daemons {
		s.Spared[p.pid] = p.start
	}

	// A signal for the whole group would hit them.
	s.WatchedGroups = append(s.WatchedGroups, s.Group)
	s.Group = 0
}
