package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// ErrNoTarget means that no voter is available to take over leadership.
var ErrNoTarget = errors.New("no other voter can take over")

// transfer transfers leadership to the member with the given ID or label, or to any voter if name is empty.
func (c *changer) transfer(ctx context.Context, name string) error {
	if name == "" {
		return c.transferTo(ctx, "")
	}

	id, err := c.lookupFresh(ctx, name)
	switch {
	case err != nil:
		return err
	case id == "":
		return fmt.Errorf("no member has the ID or label %q", name)
	case id == c.self.id:
		return nil
	case !slices.Contains(c.self.voters(), id):
		return fmt.Errorf("node %s is not a voter yet", id)
	}

	err = c.transferTo(ctx, id)
	if errors.Is(err, ErrNoTarget) {
		return fmt.Errorf("node %s cannot take over: it is unreachable, starting, shutting down or stalled, or cannot write to its disk", id)
	}
	return err
}

// transferTo transfers leadership (Raft thesis 3.10) to the voter with the given ID, or to the most
// up-to-date one if id is empty. It retries until ctx ends, because Raft gives up quickly if the target
// is slow, and because this node may win the election again.
func (c *changer) transferTo(ctx context.Context, id string) error {
	target, err := c.awaitTarget(ctx, id)
	if err != nil {
		return err
	}

	for {
		leader := c.tryTransfer(ctx, target)
		if leader != "" && leader != c.self.id {
			if id != "" && leader != id {
				return fmt.Errorf("node %s was elected instead of node %s", leader, id)
			}
			return nil
		}

		// Raft rejects all writes during a transfer. Pause, so that writes can commit before the next attempt.
		sleepJittered(ctx, c.self.ElectionTimeout/2)
		if ctx.Err() != nil {
			return fmt.Errorf("node %s did not take over in time: %w", target, errUncertain)
		}
		target, err = c.awaitTarget(ctx, id)
		if err != nil {
			return errUncertain // the previous target may still take over
		}
	}
}

// chooseTarget returns the voter with the given ID if it can take over, or the most up-to-date voter if id is empty.
func (c *changer) chooseTarget(ctx context.Context, id string) (nodeInfo, error) {
	voters, err := c.availableVoters(ctx)
	if err != nil {
		return nodeInfo{}, err
	}
	for _, voter := range voters {
		wanted := id == "" || voter.ID == id
		if wanted && voter.canLead() {
			return voter, nil
		}
	}
	return nodeInfo{}, ErrNoTarget
}

// tryTransfer makes one attempt, and waits for the election that it causes. It returns the ID of the leader
// afterwards, or "" if ctx ends while there is none.
func (c *changer) tryTransfer(ctx context.Context, target string) string {
	server, _ := c.self.server(target)
	future := c.self.raft.LeadershipTransferToServer(raft.ServerID(target), server.Address)
	select {
	case err := <-resultOf(future):
		c.self.logIfError(slog.LevelDebug, "leadership transfer attempt failed", err) // the target may win anyway
	case <-ctx.Done():
	}

	for {
		leader, _ := c.self.leader()
		if leader != "" || ctx.Err() != nil {
			return leader
		}
		sleepJittered(ctx, c.self.retryInterval())
	}
}

// availableVoters polls the members and returns the other voters that are available, most up-to-date first.
func (c *changer) availableVoters(ctx context.Context) ([]nodeInfo, error) {
	live, err := c.list.poll(ctx)
	if err != nil {
		return nil, err
	}

	var voters []nodeInfo
	for _, id := range c.self.voters() {
		if id != c.self.id && live[id].available() {
			voters = append(voters, live[id])
		}
	}
	slices.SortStableFunc(voters, func(a, b nodeInfo) int { return cmp.Compare(b.LastIndex, a.LastIndex) })
	return voters, nil
}

// Successor returns the voter that should replace this leader, which has stalled for the given time. It returns an
// error unless the successor would have a quorum that is able to commit. Otherwise a problem that all nodes share, such
// as slow storage, would pass the leadership from node to node forever.
func (m *Manager) Successor(ctx context.Context, stall time.Duration) (raft.Server, error) {
	own := m.self.info()
	voters, err := m.changer.availableVoters(ctx)
	if err != nil {
		return raft.Server{}, err
	}

	// A new leader's first commit takes up to four fsyncs in a row. All nodes write the same entries at about the same
	// time. So if they share storage that is slow or hangs, none of them passes this test.
	hasFastDisk := func(node nodeInfo) bool { return !node.Writes.DiskFailing && node.Writes.DiskLatency < stall/4 }

	// A follower normally needs this node's whole log to qualify. If it is still catching up, it may be the cause of the
	// stall, and an election would only interrupt it. But after maxReplicationTime, assume that this node has failed to
	// send its last entries, and require only the applied ones.
	required := own.LastIndex
	if stall > maxReplicationTime {
		required = own.Applied
	}

	var able []nodeInfo
	for _, voter := range voters {
		// A voter that no longer follows this node may have a new leader, which another election would only disturb.
		followsThisNode := voter.Leader.Node == own.ID
		if followsThisNode && hasFastDisk(voter) && voter.LastIndex >= required {
			able = append(able, voter)
		}
	}

	// All nodes also apply the same entries. So if they are all overloaded, none of them passes this test.
	leadsBetter := func(node nodeInfo) bool { return node.canLead() && node.Writes.ApplyLatency < stall/4 }
	best := slices.IndexFunc(able, leadsBetter)
	if best < 0 {
		return raft.Server{}, errors.New("no follower is up to date, fast enough and able to lead")
	}
	successor := able[best]

	// Count this node's vote too, unless its disk is slow or failing. Raft gives that vote only to a successor that has
	// all of this node's entries.
	votes := len(able)
	if hasFastDisk(own) && successor.LastIndex >= own.LastIndex {
		votes++
	}
	if quorum := m.self.quorum(); votes < quorum {
		return raft.Server{}, fmt.Errorf("%d voting nodes are up to date and have a fast disk, %d needed", votes, quorum)
	}

	server, _ := m.self.server(successor.ID)
	return server, nil
}

// Replaced polls the members, and reports whether the cluster works without this node: another node leads, and the
// other healthy voters are a quorum by themselves. A voter counts only if its log reaches the given committed index.
func (m *Manager) Replaced(ctx context.Context, committed uint64) bool {
	voters, _ := m.changer.availableVoters(ctx) // there are none after an error

	healthy := slices.DeleteFunc(voters, func(node nodeInfo) bool {
		return node.Writes.CommitsStalled || node.LastIndex < committed
	})
	hasLeader := slices.ContainsFunc(healthy, func(node nodeInfo) bool { return node.Role == RoleLeader })
	return hasLeader && len(healthy) >= m.self.quorum()
}
