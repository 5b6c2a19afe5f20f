package fsm

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Sessions returns all sessions, sorted by node ID. A node has at most one.
func (s *State) Sessions() []Session {
	all := make([]Session, len(s.sessions))
	for i := range all {
		all[i] = s.sessions[i].Session
	}
	return all
}

// Session returns the session of a process, if it has one.
func (s *State) Session(process uint64) (Session, bool) {
	if c := s.session(process); c != nil {
		return c.Session, true
	}
	return Session{}, false
}

func (s *State) session(process uint64) *session {
	for i := range s.sessions {
		if s.sessions[i].Process == process {
			return &s.sessions[i]
		}
	}
	return nil
}

// acceptBatch reports whether a batch is the next one of its session, and if so advances the session. It skips a
// duplicate silently, and reports a gap in Result.Missing.
func (s *State) acceptBatch(h BatchHeader, result *Result) bool {
	c := s.session(h.Process)
	if c != nil && h.First == c.Next {
		c.Next += uint64(h.Requests)
		return true
	}
	if (c == nil || h.First > c.Next) && !slices.Contains(result.Missing, h.Process) {
		result.Missing = append(result.Missing, h.Process)
	}
	return false
}

// changeSession executes Entry.Connect or Entry.Disconnect.
func (s *State) changeSession(c sessionChange, result *Result) {
	if !c.connect {
		s.disconnect(c.process, c.grace)
		result.Disconnected = append(result.Disconnected, c.process)
	} else if !slices.Contains(s.nodes.Removed, c.node) { // a Connect can race with the node's removal
		s.openSession(c.node, c.process, c.grace, result)
	}
}

func (s *State) openSession(node string, process uint64, grace time.Duration, result *Result) {
	opened := session{Session{Node: node, Process: process, Next: 1}, grace}
	i, found := slices.BinarySearchFunc(s.sessions, node, func(c session, node string) int {
		return strings.Compare(c.Node, node)
	})
	if !found {
		s.sessions = slices.Insert(s.sessions, i, opened)
	} else if previous := s.sessions[i].Process; previous != process {
		s.sessions[i] = opened
		s.disconnect(previous, grace)
		result.Disconnected = append(result.Disconnected, previous)
	}
}

// closeSessions closes the sessions of nodes that are not in the configuration. It disconnects their waiters,
// because a leader watches only processes that have a session.
func (s *State) closeSessions() {
	var kept []session
	for _, c := range s.sessions {
		if slices.Contains(s.nodes.Present, c.Node) {
			kept = append(kept, c)
		} else {
			s.disconnect(c.Process, c.grace)
		}
	}
	s.sessions = kept
}

// maxRemoved is the number of removed nodes that the state remembers.
const maxRemoved = 1024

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
