package membership

// Workarounds for hashicorp/raft. cluster/WORKAROUNDS.md lists all of them, with their tests.

import (
	"context"
	"fmt"
	"strings"
	"time"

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

// awaitTarget is like chooseTarget, but waits until the voter has caught up, and returns its ID. A voter has caught up
// if it reaches our last index within half an election timeout (Raft thesis 4.2.1).
//
// The wait avoids a deadlock in hashicorp/raft. Each attempt to transfer leadership queues a request for the
// goroutine that replicates to the target. If the target is far behind or down, that goroutine is too busy to take
// the request. A second attempt then blocks, and Raft rejects all writes meanwhile. If the leader steps down in
// that state, the attempt blocks forever (hashicorp/raft#696). Once the target has caught up, the goroutine has
// taken any earlier request.
func (c *changer) awaitTarget(ctx context.Context, id string) (string, error) {
	target, err := c.chooseTarget(ctx, id)
	if err != nil {
		return "", err
	}

	start := time.Now()
	var goal uint64
	var goalSince time.Time
	for {
		if time.Since(goalSince) > c.self.ElectionTimeout/2 {
			goal = c.self.raft.LastIndex()
			goalSince = time.Now()
		}

		// Probe only the target. If any member is silent, a poll of all members takes so long that goal would be reset
		// in every iteration.
		chosen := target.ID
		target, err = c.client.probe(ctx, target.Address)
		if err != nil || target.ID != chosen || !target.canLead() {
			target, err = c.chooseTarget(ctx, id)
		}
		if err != nil {
			return "", err
		}
		if target.LastIndex >= goal {
			return target.ID, nil
		}

		// Give up in time for the reason to reach the operator.
		if time.Since(start) > c.self.Hold/2 {
			return "", fmt.Errorf("node %s is %d entries behind; try again when it has caught up", target.ID, goal-target.LastIndex)
		}
		sleepJittered(ctx, c.self.retryInterval())
	}
}

// MayAwaitReturn reports whether Raft's replication to a follower may block until that follower is back.
// See [transport.RaftConfig].
func (m *Manager) MayAwaitReturn(id raft.ServerID, term uint64) bool {
	if !m.self.started.Load() {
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
