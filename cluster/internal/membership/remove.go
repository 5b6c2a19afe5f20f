package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// remove removes the member with the given ID or label. It returns the ID, or "" if there is no such
// member. Asked to remove itself, the leader transfers leadership and returns errNoLeader, which makes
// the caller retry at the new leader.
func (c *changer) remove(ctx context.Context, name string) (string, error) {
	id, err := c.lookupFresh(ctx, name)
	if err != nil {
		return "", err
	}

	if id == "" {
		// Raft's configuration already reflects a removal that is not committed yet. Take the lock, which waits for
		// that change to complete, before reporting that there is no such member.
		return "", c.locked(ctx, func() error { return nil })
	}

	if id == c.self.id {
		if err := c.transferTo(ctx, ""); err != nil {
			return "", fmt.Errorf("cannot remove the leader: %w", err)
		}
		return "", errNoLeader
	}

	return id, c.locked(ctx, func() error {
		live, err := c.list.poll(ctx)
		if err != nil {
			return err
		}
		return c.removeServer(ctx, id, live)
	})
}

// removeServer removes a member if a quorum of the remaining voters is live. The lock must be held.
func (c *changer) removeServer(ctx context.Context, id string, live map[string]nodeInfo) error {
	label := c.list.get(id).Label // the record may be gone after the removal

	remaining := slices.DeleteFunc(c.self.voters(), func(voter string) bool { return voter == id })
	if err := checkQuorum(remaining, live); err != nil {
		return fmt.Errorf("cannot remove node %s: %w", id, err)
	}

	err := c.commit(ctx, func(timeout time.Duration) raft.IndexFuture {
		return c.self.raft.RemoveServer(raft.ServerID(id), 0, timeout)
	})
	if err != nil {
		return fmt.Errorf("cannot remove node %s: %w", id, err)
	}
	c.self.Logger.Info("node removed", "node", id, "label", label)
	return nil
}
