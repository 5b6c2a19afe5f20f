package membership

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
)

// form founds a new cluster, like Consul's -bootstrap-expect, if it is this node's turn. The first BootstrapExpect
// empty nodes by ID become the voters, and the first of those is the founder.
//
// Disjoint groups of BootstrapExpect nodes that cannot see each other can each form a cluster.
func (b *bootstrapper) form(ctx context.Context, nodes []probeResult) error {
	empty, err := b.emptyNodes(nodes)
	if err != nil {
		return err
	}
	expect := b.self.BootstrapExpect
	if len(empty) < expect {
		return b.reportMissingNodes(len(empty))
	}

	voters := empty[:expect]
	if err := checkDistinct(voters); err != nil {
		b.self.logIfError(slog.LevelError, "cannot form a cluster", err)
		return err
	}
	if voters[0].ID != b.self.id {
		return nil // another node is the founder
	}
	if expect == 1 {
		if err := b.checkNoClusterCalls(); err != nil {
			return err
		}
	}

	err = b.foundCluster(ctx, voters)
	b.self.logIfError(slog.LevelInfo, "bootstrap failed; retrying", err)
	return err
}

// reportMissingNodes logs that too few nodes were found, and returns the same as an error for the readiness check.
func (b *bootstrapper) reportMissingNodes(found int) error {
	expect := b.self.BootstrapExpect

	// The operator may not know of the loopback address: Debian resolves a machine's own name to 127.0.1.1.
	var hint string
	if b.self.ListenIP.IsLoopback() {
		hint = fmt.Sprintf("; this node listens on the loopback address %s (--peer-listen), which other machines cannot reach", b.self.ListenIP)
	}

	b.self.logLimited(slog.LevelInfo, "waiting for nodes to form a cluster"+hint, "expected", expect, "seen", found, "join", b.self.Join)
	return fmt.Errorf("found %d of %d expected nodes%s", found, expect, hint)
}

// checkNoClusterCalls returns an error until this node has listened for listenTime, and no cluster has called it.
//
// With BootstrapExpect 1, a node forms a cluster without asking any other node. That is dangerous after the loss
// of a disk. For example, node A forms a cluster alone, B and C join, and A restarts with an empty disk. If A
// formed a second cluster, both clusters would grant the same permits. But B and C keep calling the address of A,
// so A notices them.
func (b *bootstrapper) checkNoClusterCalls() error {
	// Usually the next round finds the caller's cluster and joins it. The error lasts if this node cannot reach the
	// caller, or may not join; see mayJoinClusterOf.
	if member, calls := b.callingMember(); calls {
		err := fmt.Errorf("a member of an existing cluster calls this node from %s: add that address to --join, or stop that member", member)
		b.self.logIfError(slog.LevelWarn, "not forming a cluster", err)
		b.listened = 0
		return err
	}

	// A frozen process receives no calls, so that time must not count as listening. Therefore add no more than the longest
	// regular pause between two rounds.
	if !b.lastListen.IsZero() {
		b.listened += min(time.Since(b.lastListen), b.self.interval()/2)
	}
	b.lastListen = time.Now()
	if b.listened < listenTime {
		b.self.logLimited(slog.LevelInfo, "listening for an existing cluster before forming one", "duration", listenTime)
		return errListening
	}
	return nil
}

// emptyNodes returns the nodes that are free to form a cluster, including this one, sorted by ID. It fails if they
// disagree about its size, or if another attempt is in progress.
func (b *bootstrapper) emptyNodes(nodes []probeResult) ([]nodeInfo, error) {
	empty := []nodeInfo{b.self.info()}
	for _, node := range nodes {
		if node.HasState || node.Expect == 0 {
			continue // it takes no part in forming a cluster
		}
		if node.Expect != b.self.BootstrapExpect {
			err := fmt.Errorf("nodes disagree on --bootstrap-expect: %d here, %d at %s", b.self.BootstrapExpect, node.Expect, node.Address)
			b.self.logIfError(slog.LevelError, "cannot form a cluster", err)
			return nil, err
		}
		if node.Cluster == "" {
			empty = append(empty, node.nodeInfo)
			continue
		}

		// The node is reserved for another attempt to form a cluster. Wait until that attempt either fails, which
		// frees the node, or creates a cluster that this node can join. A pinned reservation never expires, so do not
		// wait for a pinned node, and leave it out.
		if !node.Pinned {
			return nil, fmt.Errorf("the node at %s is reserved for a cluster that is forming", node.Address)
		}
	}
	slices.SortFunc(empty, func(a, b nodeInfo) int { return cmp.Compare(a.ID, b.ID) })
	return empty, nil
}

// checkDistinct returns an error if two nodes share an address or a unique label.
func checkDistinct(nodes []nodeInfo) error {
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			if a.Address == b.Address {
				return fmt.Errorf("nodes %s and %s both advertise %s; give each its own --peer-advertise", a.ID, b.ID, a.Address)
			}
			if sameLabel(a.metadata, b.metadata) {
				return fmt.Errorf("the nodes at %s and %s both have the label %q; give each its own --node-id", a.Address, b.Address, a.Label)
			}
		}
	}
	return nil
}

// foundCluster makes one attempt to create a cluster of voters, the first of which is this node. It works like a
// two-phase commit: reserve every voter for a new cluster ID, then write the first configuration.
func (b *bootstrapper) foundCluster(ctx context.Context, voters []nodeInfo) error {
	cluster := storage.NewID()
	founder := &storage.NodeAddr{Node: b.self.id, Address: b.self.address}
	if err := b.self.reserve(cluster, founder); err != nil {
		return err
	}

	var members []metadata
	var config raft.Configuration
	for _, node := range voters {
		members = append(members, node.metadata)
		config.Servers = append(config.Servers, raft.Server{ID: raft.ServerID(node.ID), Address: raft.ServerAddress(node.Address)})
	}
	b.list.seed(members)

	for _, node := range voters[1:] {
		if err := b.client.reserve(ctx, node, members); err != nil {
			// Release only this node. The others notice that the founder has given up, and then release their own
			// reservations (see reservationWatch).
			b.self.release(cluster)
			return err
		}
	}

	if err := b.self.raft.BootstrapCluster(config).Error(); err != nil {
		// The configuration may have reached the disk despite the error, so it is not safe to release the
		// reservation. Stop instead. After a restart, the node sees whether it has Raft state.
		b.self.stop(fmt.Errorf("bootstrap raft: %w", err))
		return nil
	}
	b.self.Logger.Info("cluster formed", "cluster", cluster, "nodes", len(voters))
	return nil
}
