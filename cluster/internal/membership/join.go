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
	if c.self.WasRemoved(id) {
		return errRemoved
	}
	if c.self.listedAt(id, address) {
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

// checkJoiner probes the node at address, and checks that it does not conflict with a member. If the node advertises
// another address, checkJoiner probes that one too. If id is set, the node must have that ID. It runs without
// the lock, so that a slow node delays no other change.
func (c *changer) checkJoiner(ctx context.Context, id, address string) (joiner, error) {
	info, err := c.probeJoiner(ctx, id, address)
	if err != nil {
		return joiner{}, err
	}

	// The members will dial the advertised address, so it must lead to the same node.
	if info.Address != address {
		address = info.Address
		info, err = c.probeJoiner(ctx, info.ID, address)
		if err != nil {
			return joiner{}, err
		}
	}
	if info.Address != address {
		return joiner{}, fmt.Errorf("node %s advertises %s, and there it advertises %s; check its --peer-advertise", info.ID, address, info.Address)
	}

	listed, member := c.self.server(info.ID)
	if !member {
		if _, _, err := c.replaceable(ctx, info); err != nil {
			return joiner{}, err
		}
		return joiner{nodeInfo: info}, nil
	}

	if string(listed.Address) != address {
		// The member has a new address. If it also still answers at the old address, the joining process is a copy.
		old, err := c.client.probe(ctx, string(listed.Address))
		if err == nil && old.ID == info.ID && old.Process != info.Process {
			return joiner{}, errDuplicate
		}
	}
	return joiner{nodeInfo: info, listed: listed}, nil
}

// probeJoiner probes the node at address. If id is set, the node must have that ID.
func (c *changer) probeJoiner(ctx context.Context, id, address string) (nodeInfo, error) {
	info, err := c.client.probe(ctx, address)
	if ctx.Err() != nil {
		return nodeInfo{}, errTimeout
	}
	if err != nil {
		return nodeInfo{}, fmt.Errorf("the leader cannot reach the node at %s: %w", address, err)
	}
	if id != "" && info.ID != id {
		return nodeInfo{}, fmt.Errorf("node %s advertises %s, the address of node %s; give each its own --peer-advertise", id, address, info.ID)
	}
	return info, nil
}

// replaceable returns the members that a new node would replace, because they have its address or its unique label.
// It polls the members and fails if one of those is alive. live is the result of that poll, or nil if there is
// nothing to replace.
func (c *changer) replaceable(ctx context.Context, node nodeInfo) (ids []string, live map[string]nodeInfo, err error) {
	for _, s := range c.self.servers() {
		id := string(s.ID)
		if id == node.ID {
			continue // a concurrent request has just added it
		}
		if string(s.Address) == node.Address || sameLabel(c.list.get(id).metadata, node.metadata) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil, nil, nil
	}

	live, err = c.list.poll(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range ids {
		other, alive := live[id]
		if !alive {
			continue
		}
		if c.self.listedAt(id, node.Address) {
			return nil, nil, fmt.Errorf("node %s has moved but is still listed at %s; try again later", id, node.Address)
		}
		return nil, nil, fmt.Errorf("label %q is in use by node %s at %s; give each node its own --node-id", node.Label, id, other.Address)
	}
	return ids, live, nil
}

// addOrUpdate adds a new node as a non-voter, or updates a member's address. The lock must be held.
func (c *changer) addOrUpdate(ctx context.Context, j joiner) error {
	// The configuration may have changed while checkJoiner ran without the lock.
	listed, member := c.self.server(j.ID)
	if member && string(listed.Address) == j.Address {
		return nil
	}
	if listed != j.listed {
		return errBusy
	}
	if member {
		return c.updateAddress(ctx, j.ID, j.Address)
	}
	if c.self.WasRemoved(j.ID) {
		return errRemoved
	}

	if err := c.list.checkAllVersions(); err != nil {
		return err
	}
	common, _ := c.list.commonVersions()
	if !j.Versions.contains(common.Newest) {
		return fmt.Errorf("node %s supports entry versions %d to %d, but the cluster uses %d", j.ID, j.Versions.Oldest, j.Versions.Newest, common.Newest)
	}

	// A node that lost its disk returns with a new ID. Remove the old ID first, or it would count toward
	// the quorum size without ever voting again.
	replaced, live, err := c.replaceable(ctx, j.nodeInfo)
	if err != nil {
		return err
	}
	for _, id := range replaced {
		if err := c.removeServer(ctx, id, live); err != nil {
			return err
		}
		c.self.Logger.Info("node replaced", "node", id, "replaced_by", j.ID)
	}

	// Put the node into the member list before Raft adds it. Otherwise EntryVersion would briefly see a member whose
	// versions are unknown.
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
		return c.self.raft.AddNonvoter(raft.ServerID(id), uniqueAddress(id, address), 0, timeout)
	})
}
