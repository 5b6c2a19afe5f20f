package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/semserver/semserver/cluster/membership"
	"github.com/semserver/semserver/cluster/storage"
	"github.com/semserver/semserver/fsm"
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

// HandOver transfers leadership away before a shutdown, which saves the cluster an election timeout. It
// gives up after two seconds.
func (n *Node) HandOver() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if err := n.membership.HandOver(ctx, ""); err != nil && !errors.Is(err, membership.ErrNoTarget) {
		n.cfg.Logger.Warn("leadership transfer failed; the other nodes will hold an election", "error", err)
	}
}

// membershipConfig returns the configuration for a standalone node. A node with peers adds its network.
func (n *Node) membershipConfig() membership.Config {
	return membership.Config{
		Identity: n.identity, Dir: n.cfg.DataDir, Logger: n.cfg.Logger,
		Label: n.cfg.NodeID, UniqueLabel: n.cfg.NodeIDGiven, ClientAddress: n.cfg.ClientAdvertise,
		Join: n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, ElectionTimeout: n.cfg.ElectionTimeout, Hold: n.cfg.Hold,
		Versions:   membership.VersionRange{Oldest: fsm.OldestVersion, Newest: fsm.NewestVersion},
		IsLeader:   func() bool { return n.proposer.isLeader() },
		WasRemoved: func(id string) bool { return slices.Contains(n.stateMachine.view.Load().nodes.Removed, id) },
		Stop: func(reason error) {
			if !errors.Is(reason, storage.ErrRemoved) {
				n.cfg.Fatal(reason)
				return
			}
			n.Halt() // a removed node receives no more entries, so answer its clients now
			n.cfg.Removed(reason)
		},
	}
}
