package cluster

import (
	"context"

	"github.com/semserver/semserver/cluster/internal/membership"
)

// Members returns the members of the cluster, sorted by ID. It does not block.
func (n *Node) Members() []membership.Member { return n.membership.Members() }

// Add adds the empty node at a peer address and returns its ID. See [membership.Manager.Add].
func (n *Node) Add(ctx context.Context, address string) (string, error) {
	return n.membership.Add(ctx, address)
}

// Remove removes a member by ID or label and reports whether it existed. See [membership.Manager.Remove].
func (n *Node) Remove(ctx context.Context, node string) (bool, error) {
	return n.membership.Remove(ctx, node)
}

// Transfer transfers leadership to a voter. See [membership.Manager.Transfer].
func (n *Node) Transfer(ctx context.Context, node string) error {
	return n.membership.Transfer(ctx, node)
}
