package fsm

import (
	"slices"
	"strings"
	"time"
)

// Session is the client session of a node (Raft thesis 6.3). It makes a resent batch take effect only once:
// Apply executes a batch only if its First equals Next. Unlike in the thesis, a session stores no replies,
// because every node applies the log and computes its own.
type Session struct {
	Node    string // Raft server ID
	Process uint64 // identifies one run of the node
	Next    uint64 // number of the next request, starting at 1
}

type session struct {
	Session
	grace time.Duration // for its waiters if the node is removed
}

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
