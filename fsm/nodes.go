package fsm

import (
	"fmt"
	"slices"
)

// maxRemoved bounds how many removed nodes are remembered: the latest.
const maxRemoved = 1024

// Nodes are the nodes of the cluster, by id. A State keeps them because whoever was removed must stay so, and
// all that each later leader is certain to know is the log: the node itself may never have heard that it
// was a member. Nodes is a value; nothing that it holds is ever changed.
type Nodes struct {
	Present []string // in growing order
	Removed []string // oldest first
}

// SetNodes is told, with each change that the log makes to the cluster, which nodes there are from now on.
// Whoever was one before and is none any more counts as removed.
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
		return fmt.Errorf("%d removed nodes are remembered, at most %d", len(n.Removed), maxRemoved)
	}
	all := slices.Sorted(slices.Values(slices.Concat(n.Present, n.Removed)))
	if twice := len(all) - len(slices.Compact(all)); twice > 0 || !slices.IsSorted(n.Present) {
		return fmt.Errorf("nodes %v and %v are out of order, or some twice", n.Present, n.Removed)
	}
	return nil
}
