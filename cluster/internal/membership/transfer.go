package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/raft"
)

// ErrNoTarget means that no voter is available to take over leadership.
var ErrNoTarget = errors.New("no other voter can be reached")

// transfer transfers leadership to the member with the given ID or label, or to any voter if name is empty.
func (c *changer) transfer(ctx context.Context, name string) error {
	if name == "" {
		return c.transferTo(ctx, "")
	}
	id, err := c.lookupFresh(ctx, name)
	switch {
	case err != nil, id == c.self.id:
		return err
	case id == "":
		return fmt.Errorf("no member has the ID or label %q", name)
	case !slices.Contains(c.self.voters(), id):
		return fmt.Errorf("node %s is not a voter yet", id)
	}
	if err = c.transferTo(ctx, id); errors.Is(err, ErrNoTarget) {
		return fmt.Errorf("node %s cannot be reached", id)
	}
	return err
}

// transferTo transfers leadership (Raft thesis 3.10) to the voter with the given ID, or to the most
// up-to-date one if id is empty. It retries until ctx ends, because Raft gives up quickly if the target
// is behind, and because this node may win the election again.
func (c *changer) transferTo(ctx context.Context, id string) error {
	for attempted := false; ; attempted = true {
		targets, err := c.transferTargets(ctx)
		i := slices.IndexFunc(targets, func(t nodeInfo) bool { return id == "" || t.ID == id })
		switch {
		case i < 0 && attempted:
			return errUncertain // the previous target may still take over
		case i < 0:
			return cmp.Or(err, ErrNoTarget)
		}
		target, _ := c.self.server(targets[i].ID)
		select {
		case err := <-resultOf(c.self.raft.LeadershipTransferToServer(raft.ServerID(targets[i].ID), target.Address)):
			c.self.logIfError(slog.LevelDebug, "leadership transfer attempt failed", err) // the target may win anyway
		case <-ctx.Done():
		}
		leader, _ := c.self.leader()
		for leader == "" && sleepJittered(ctx, c.self.retryInterval()) {
			leader, _ = c.self.leader()
		}
		switch {
		case leader == "" || leader == c.self.id:
			if !sleepJittered(ctx, c.self.retryInterval()) {
				return fmt.Errorf("node %s did not take over in time: %w", target.ID, errUncertain)
			}
		case id == "" || leader == id:
			return nil
		default:
			return fmt.Errorf("node %s was elected instead of node %s", leader, id)
		}
	}
}

// transferTargets polls the members and returns the voters that can take over, most up-to-date first.
func (c *changer) transferTargets(ctx context.Context) ([]nodeInfo, error) {
	live, err := c.list.poll(ctx)
	var targets []nodeInfo
	for _, id := range c.self.voters() {
		if info := live[id]; id != c.self.id && info.available() {
			targets = append(targets, info)
		}
	}
	slices.SortStableFunc(targets, func(a, b nodeInfo) int { return cmp.Compare(b.Applied, a.Applied) })
	return targets, err
}
