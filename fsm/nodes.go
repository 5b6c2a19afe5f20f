package fsm

import (
	"fmt"
	"slices"
)

// maxRemoved is the number of removed nodes that the state remembers.
const maxRemoved = 1024

// Nodes lists the IDs of current and removed nodes. Raft's configuration forgets removed nodes, but every
// future leader must keep them from rejoining. The slices must not be modified.
type Nodes struct {
	Present []string // sorted
	Removed []string // oldest first
}

// SetNodes applies a configuration entry. Nodes that are no longer listed count as removed and lose their
// sessions. Like Apply, it must be called at the same log position on every node.
func (s *State) SetNodes(ids []string) {
	present := slices.Sorted(slices.Values(ids))
	removed := slices.DeleteFunc(slices.Clone(s.nodes.Removed), func(id string) bool { return slices.Contains(present, id) })
	for _, id := range s.nodes.Present {
		if !slices.Contains(present, id) {
			removed = append(removed, id)
		}
	}
	removed = slices.Clone(removed[max(0, len(removed)-maxRemoved):])
	s.nodes = Nodes{Present: present, Removed: removed}
	s.closeSessions()
}

// Nodes returns the nodes as of the last entry.
func (s *State) Nodes() Nodes { return s.nodes }

func (n Nodes) check() error {
	if len(n.Removed) > maxRemoved {
		return fmt.Errorf("%d removed nodes exceed the limit of %d", len(n.Removed), maxRemoved)
	}
	all := slices.Sorted(slices.Values(slices.Concat(n.Present, n.Removed)))
	if duplicates := len(all) - len(slices.Compact(all)); duplicates > 0 || !slices.IsSorted(n.Present) {
		return fmt.Errorf("nodes %v and %v are unsorted or contain duplicates", n.Present, n.Removed)
	}
	return nil
}
