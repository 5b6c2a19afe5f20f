package membership

// Workarounds for hashicorp/raft. docs/concepts/raft-workarounds.md lists all of them, with their tests.

import (
	"strings"

	"github.com/hashicorp/raft"
)

// uniqueAddress returns the form in which a member's address goes into the Raft configuration.
//
// hashicorp/raft rejects a configuration that lists two members at one address, and changes one member at a time. So
// with plain addresses, two members that have swapped theirs could never be updated, and neither could a member that
// has moved to the address of a dead one.
func uniqueAddress(id, address string) raft.ServerAddress {
	return raft.ServerAddress(address + "/" + id)
}

// plainAddress undoes uniqueAddress. It also accepts a plain address, which a cluster's first configuration has.
func plainAddress(address string) string {
	plain, _, _ := strings.Cut(address, "/")
	return plain
}

// MayAwaitReturn reports whether Raft's replication to a follower may block until that follower is back.
// See [transport.RaftConfig].
func (m *Manager) MayAwaitReturn(id raft.ServerID, term uint64) bool {
	if !m.self.started.Load() {
		return false
	}

	// During a leadership transfer, Raft rejects all writes and waits for the replication to the target. That wait can
	// outlast the transfer's future, and Raft does not report its end. So the exception lasts for the whole term.
	if transferTerm, _ := m.self.transferTerms.Load(string(id)); transferTerm == term {
		return false
	}

	// Raft ends the replication when it steps down, shuts down or removes the follower.
	r := m.self.raft
	return r.State() == raft.Leader && r.CurrentTerm() == term && m.self.isMember(string(id))
}

// resultOf returns a channel that delivers the result of f and is then closed. Raft futures cannot be
// canceled, so the goroutine lives until Raft completes f. It touches no other state.
func resultOf(f raft.Future) <-chan error {
	result := make(chan error, 1)
	go func() {
		result <- f.Error()
		close(result)
	}()
	return result
}
