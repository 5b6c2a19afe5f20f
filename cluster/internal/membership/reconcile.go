package membership

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

// rejoinTimeout lets the leader probe a member's new and old address and commit the change.
const rejoinTimeout = 3 * probeTimeout

// reconciler keeps the Raft configuration consistent with the nodes that are actually running. It runs
// on every node that has Raft state, in a single goroutine.
type reconciler struct {
	self    *localNode
	client  client
	list    *memberList
	changer *changer

	started         time.Time
	catchUp         catchUp
	foundOwnCluster bool      // discovery has found another member since the start
	mismatchSince   time.Time // when discovery began to find only another cluster, or zero
	nextJoinCheck   time.Time
}

// step runs one round and returns how long to wait before the next.
func (r *reconciler) step(ctx context.Context) time.Duration {
	if r.self.leading() {
		if err := r.lead(ctx); ctx.Err() == nil {
			r.self.logIfError(slog.LevelWarn, "membership change failed; retrying", err)
		}
	} else {
		r.catchUp = catchUp{}
		r.rejoin(ctx)
	}
	r.checkJoinAddresses(ctx)
	return r.self.interval()
}

// lead updates the leader's own address and promotes the non-voters that have caught up.
func (r *reconciler) lead(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if !r.self.listedAt(r.self.id, r.self.address) {
		err := r.changer.locked(ctx, func() error { return r.changer.updateAddress(ctx, r.self.id, r.self.address) })
		if ctx.Err() == nil { // a dead member may still be listed at the address; carry on regardless
			r.self.logIfError(slog.LevelWarn, "cannot update this node's address; retrying", err)
		}
	}
	if common, _ := r.list.commonVersions(); common.empty() {
		r.self.logIfError(slog.LevelError, "incompatible members", errNoCommonVersion)
		return r.transferToCompatible(ctx)
	}
	var nonVoters []string
	for _, s := range r.self.servers() {
		if s.Suffrage != raft.Voter {
			nonVoters = append(nonVoters, r.list.address(string(s.ID), string(s.Address)))
		}
	}
	applied := make(map[string]uint64)
	for _, node := range r.client.probeAll(ctx, nonVoters) {
		applied[node.ID] = node.Applied
	}
	for _, id := range r.catchUp.round(r.self.raft.CommitIndex(), applied) {
		if err := r.changer.promote(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// transferToCompatible transfers leadership to the voter that shares an entry version with the most
// members. The target must be strictly better than this node, so leadership cannot go in circles.
func (r *reconciler) transferToCompatible(ctx context.Context) error {
	compatible := func(leader nodeInfo) (n int) {
		for _, m := range r.list.report() {
			if !leader.Versions.intersect(m.Info.Versions).empty() {
				n++
			}
		}
		return n
	}
	targets, err := r.changer.transferTargets(ctx)
	best := r.self.info()
	for _, target := range targets {
		if compatible(target) > compatible(best) {
			best = target
		}
	}
	if best.ID == r.self.id {
		return err
	}
	return r.changer.transferTo(ctx, best.ID)
}

// rejoin repeats the join request if this node has no leader or is not listed at its address. The node
// may have moved or been removed, or the entry that added it may have been lost with a leader.
func (r *reconciler) rejoin(ctx context.Context) {
	if id, _ := r.self.leader(); id != "" && r.self.listedAt(r.self.id, r.self.address) {
		return
	}
	if leader := r.list.findLeader(ctx); leader != "" {
		if err := r.client.join(ctx, leader, rejoinTimeout); !temporary(err) {
			r.self.logIfError(slog.LevelWarn, "join rejected", err)
		}
	} else if r.self.raft.LastIndex() == 0 && time.Since(r.started) > discoveryTimeout {
		r.self.logLimited(slog.LevelError, "this node has voted but never received the log: if the node that formed the cluster is lost, empty the data directory", "cluster", r.self.cluster())
	}
}

// checkJoinAddresses logs an error if a join address leads to another cluster. If discovery finds only
// that cluster for discoveryTimeout, the node has the wrong flags or the wrong directory, and stops.
func (r *reconciler) checkJoinAddresses(ctx context.Context) {
	if len(r.self.Join) == 0 || time.Now().Before(r.nextJoinCheck) {
		return
	}
	var mismatch error
	for _, node := range r.client.discover(ctx) {
		if err := checkClusterID(r.self, node); err != nil {
			mismatch = err
			r.self.logLimited(slog.LevelError, "a join address belongs to another cluster", "address", node.dialed, "its_cluster", node.Cluster, "our_cluster", r.self.cluster())
		} else if node.HasState {
			r.foundOwnCluster = true
		}
	}
	switch {
	case mismatch == nil || r.foundOwnCluster:
		r.mismatchSince, r.nextJoinCheck = time.Time{}, time.Now().Add(logInterval)
	case r.mismatchSince.IsZero():
		r.mismatchSince = time.Now()
	case time.Since(r.mismatchSince) > discoveryTimeout:
		r.self.stop(mismatch)
	}
}

// checkClusterID returns an error if node belongs to another cluster. A node that has state but no
// cluster ID has been standalone so far, and is a cluster of its own.
func checkClusterID(self *localNode, node probeResult) error {
	own := self.cluster()
	if !node.HasState || own != "" && node.Cluster == own {
		return nil
	}
	return fmt.Errorf("--join leads to cluster %s at %s, but the data in %s belongs to cluster %s: correct --join, or start on an empty directory",
		cmp.Or(node.Cluster, "(standalone)"), node.dialed, self.Dir, cmp.Or(own, "(standalone)"))
}
