package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// joiner is a node that has passed the join checks.
type joiner struct {
	nodeInfo
	listed raft.Server // its entry in the configuration at the time of the checks; zero for a new node
}

// join makes sure that a node is a member at the given address. It is idempotent, so a node uses the
// same request to join, to report a new address, and to learn that it was removed.
func (c *changer) join(ctx context.Context, id, address string) error {
	switch {
	case c.self.WasRemoved(id):
		return errRemoved
	case c.self.listedAt(id, address):
		return nil
	}
	j, err := c.checkJoiner(ctx, id, address)
	if err != nil {
		return err
	}
	if cluster := c.self.cluster(); j.Cluster != cluster {
		return fmt.Errorf("node %s belongs to cluster %q, not to %s", id, j.Cluster, cluster)
	}
	return c.locked(ctx, func() error { return c.addOrUpdate(ctx, j) })
}

// add reserves and admits the empty node at address, and returns its ID.
func (c *changer) add(ctx context.Context, address string) (string, error) {
	j, err := c.checkJoiner(ctx, "", address)
	if err != nil {
		return "", err
	}
	return j.ID, c.locked(ctx, func() error {
		if err := c.client.reserve(ctx, j.nodeInfo, nil); err != nil {
			return err
		}
		err := c.addOrUpdate(ctx, j)
		if temporary(err) {
			return errUncertain // the node is reserved now and will ask to join
		}
		return err
	})
}

// checkJoiner probes a node, follows the address that it advertises, and looks for conflicts with members. If
// id is set, the node must have that ID. The lock is not held, so a slow node delays no other change.
func (c *changer) checkJoiner(ctx context.Context, id, address string) (joiner, error) {
	info, err := c.client.probe(ctx, address)
	switch {
	case ctx.Err() != nil:
		return joiner{}, errTimeout
	case err != nil:
		return joiner{}, fmt.Errorf("the leader cannot reach the node at %s: %w", address, err)
	case id != "" && info.ID != id:
		return joiner{}, fmt.Errorf("node %s advertises %s, the address of node %s; give each its own --peer-advertise", id, address, info.ID)
	case info.Address != address:
		return c.checkJoiner(ctx, info.ID, info.Address)
	}
	s, member := c.self.server(info.ID)
	if !member {
		_, _, err = c.conflicts(ctx, info)
	} else if string(s.Address) != address {
		if old, _ := c.client.probe(ctx, string(s.Address)); old.ID == info.ID && old.Process != info.Process {
			err = errDuplicate
		}
	}
	return joiner{info, s}, err
}

// conflicts returns the members that have a new node's address or unique label, and the poll that
// showed them to be dead. It fails if one of them is alive.
func (c *changer) conflicts(ctx context.Context, node nodeInfo) (ids []string, live map[string]nodeInfo, err error) {
	for _, s := range c.self.servers() {
		if string(s.ID) == node.ID {
			continue // a concurrent request has just added it
		}
		if string(s.Address) == node.Address || sameLabel(c.list.get(string(s.ID)).metadata, node.metadata) {
			ids = append(ids, string(s.ID))
		}
	}
	if len(ids) > 0 {
		live, err = c.list.poll(ctx)
	}
	for _, id := range ids {
		switch other, alive := live[id]; {
		case alive && c.self.listedAt(id, node.Address):
			return nil, nil, fmt.Errorf("node %s has moved but is still listed at %s; try again later", id, node.Address)
		case alive:
			return nil, nil, fmt.Errorf("label %q is in use by node %s at %s; give each node its own --node-id", node.Label, id, other.Address)
		}
	}
	return ids, live, err
}

// addOrUpdate adds a new node as a non-voter, or updates a member's address. The lock must be held.
func (c *changer) addOrUpdate(ctx context.Context, j joiner) error {
	s, member := c.self.server(j.ID)
	switch common, _ := c.list.commonVersions(); {
	case c.self.listedAt(j.ID, j.Address):
		return nil
	case s != j.listed:
		return errBusy // the checks are out of date
	case member:
		return c.updateAddress(ctx, j.ID, j.Address)
	case c.self.WasRemoved(j.ID):
		return errRemoved
	case common.empty():
		return errNoCommonVersion
	case !j.Versions.contains(common.Newest):
		return fmt.Errorf("node %s supports entry versions %d to %d, but the cluster uses %d", j.ID, j.Versions.Oldest, j.Versions.Newest, common.Newest)
	}

	// A node that lost its disk returns with a new ID. Remove the old ID first, or it would count toward
	// the quorum size without ever voting again.
	replaced, live, err := c.conflicts(ctx, j.nodeInfo)
	if err != nil {
		return err
	}
	for _, id := range replaced {
		if err := c.removeServer(ctx, id, live); err != nil {
			return err
		}
		c.self.Logger.Info("node replaced", "node", id, "replaced_by", j.ID)
	}

	c.list.update(j.nodeInfo, time.Now())
	if err := c.putServer(ctx, j.ID, j.Address); err != nil {
		return fmt.Errorf("add node %s: %w", j.ID, err)
	}
	c.self.Logger.Info("node added", "node", j.ID, "label", j.Label, "address", j.Address)
	return nil
}

// updateAddress changes a member's address. The lock must be held.
func (c *changer) updateAddress(ctx context.Context, id, address string) error {
	if err := c.putServer(ctx, id, address); err != nil {
		return fmt.Errorf("update the address of node %s: %w", id, err)
	}
	c.self.Logger.Info("node address updated", "node", id, "address", address)
	return nil
}

// putServer lists a node at address. A new node becomes a non-voter; a voter keeps its vote.
func (c *changer) putServer(ctx context.Context, id, address string) error {
	return c.commit(ctx, func(timeout time.Duration) raft.IndexFuture {
		return c.self.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout)
	})
}
