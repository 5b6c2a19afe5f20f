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
		return fmt.Errorf("node %s cannot take over: it is unreachable, starting or shutting down, or cannot write to its disk", id)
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

		// Raft rejects all writes during an attempt. Let those through before the next one.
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
	targets, err := c.transferTargets(ctx)
	if err != nil {
		return nodeInfo{}, err
	}
	for _, target := range targets {
		if id == "" || target.ID == id {
			return target, nil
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

// transferTargets polls the members and returns the voters that can take over, most up-to-date first.
func (c *changer) transferTargets(ctx context.Context) ([]nodeInfo, error) {
	live, err := c.list.poll(ctx)
	if err != nil {
		return nil, err
	}

	var targets []nodeInfo
	for _, id := range c.self.voters() {
		if id != c.self.id && live[id].available() {
			targets = append(targets, live[id])
		}
	}
	slices.SortStableFunc(targets, func(a, b nodeInfo) int { return cmp.Compare(b.LastIndex, a.LastIndex) })
	return targets, nil
}

// Successor returns the voter that should replace this leader, whose disk has been stalled for the given time.
//
// This node cannot vote before its disk responds, so the other voters must form a quorum by themselves. Only those count
// whose latest write took less than half as long as the stall. All nodes write the same entries at about the same time.
// If they share the storage that has stalled, none of them qualifies, and leadership does not go in circles.
func (m *Manager) Successor(ctx context.Context, stall time.Duration) (raft.Server, error) {
	targets, err := m.changer.transferTargets(ctx)
	if err != nil {
		return raft.Server{}, err
	}

	var qualified []nodeInfo
	for _, target := range targets {
		followsThisNode := target.Leader.Node == m.self.id // or else an election would only disturb the next leader
		if followsThisNode && target.Writes.DiskLatency < stall/2 {
			qualified = append(qualified, target)
		}
	}
	quorum := len(m.self.voters())/2 + 1
	if len(qualified) < quorum {
		return raft.Server{}, fmt.Errorf("%d other voting nodes follow this one and have a faster disk, %d needed", len(qualified), quorum)
	}

	server, _ := m.self.server(qualified[0].ID)
	return server, nil
}

// HasOtherLeader polls the members, and reports whether another one leads and is able to commit.
func (m *Manager) HasOtherLeader(ctx context.Context) bool {
	targets, _ := m.changer.transferTargets(ctx) // there are none after an error
	return slices.ContainsFunc(targets, func(node nodeInfo) bool {
		return node.Role == RoleLeader && !node.Writes.CommitsStalled
	})
}
