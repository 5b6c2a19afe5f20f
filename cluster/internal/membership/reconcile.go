package membership

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/internal/loglimit"
)

// rejoinTimeout limits a member's join request. It gives the leader time to probe the member's new and old address,
// and to commit the change.
const rejoinTimeout = 3 * probeTimeout

// reconciler keeps the Raft configuration consistent with the nodes that are actually running. It runs
// on every node that has Raft state, in a single goroutine.
type reconciler struct {
	self    *localNode
	client  client
	list    *memberList
	changer *changer

	catchUp   catchUp          // zero while this node does not lead
	noLog     loglimit.Problem // see checkLogArrives
	lowExpect loglimit.Problem // see checkBootstrapExpect

	// For checkJoinAddresses.
	foundOwnCluster bool      // discovery has found another member since the start
	mismatchSince   time.Time // when discovery began to find only another cluster, or zero
	nextJoinCheck   time.Time // the check is skipped until this time
}

// step runs one round and returns how long to wait before the next.
func (r *reconciler) step(ctx context.Context) time.Duration {
	if r.self.leading() {
		err := r.lead(ctx)
		if ctx.Err() == nil { // a shutdown is no failure
			r.self.logIfError(slog.LevelWarn, "membership change failed; retrying", err)
		}
	} else {
		r.catchUp = catchUp{}
		r.rejoin(ctx)
	}
	r.checkJoinAddresses(ctx)
	r.checkLogArrives()
	r.checkBootstrapExpect()
	return r.self.interval()
}

// checkBootstrapExpect logs an error if BootstrapExpect is less than a majority of the voters. For example, take five
// voters and BootstrapExpect 2. Two nodes that lose their disks during a partition could form a second cluster, while
// the other three keep their quorum.
//
// The leader also warns while the cluster has fewer members than BootstrapExpect, because the operator expects more
// redundancy. Non-voters count as members here, or every replacement of a node would cause the warning.
func (r *reconciler) checkBootstrapExpect() {
	expect := r.self.BootstrapExpect
	voters := len(r.self.voters())
	if len(r.self.servers()) < expect && r.self.leading() {
		r.self.logLimited(slog.LevelWarn,
			"the cluster has fewer voters than --bootstrap-expect: start the missing nodes on empty data directories, or lower the flag",
			"bootstrap_expect", expect, "voters", voters)
	}

	if expect == 0 || expect > voters/2 {
		r.lowExpect.End(r.self.Logger)
		return
	}
	r.lowExpect.Persists(r.self.Logger, 0,
		"--bootstrap-expect is too low, so this node could form a second cluster if it loses its data: set it to the number of voters, and list them in --join",
		"bootstrap_expect", expect, "voters", voters)
}

// checkLogArrives logs an error if this node has stored a term, but receives no log entries. The term ties the node to
// its cluster, and without a log the node cannot become the leader. So if the founder is gone for good, the node is
// stuck until the operator empties its data directory.
func (r *reconciler) checkLogArrives() {
	leader, _ := r.self.leader()
	if leader != "" || r.self.raft.LastIndex() > 0 {
		r.noLog.End(r.self.Logger)
		return
	}
	r.noLog.Persists(r.self.Logger, r.self.patience,
		"this node has voted but never received the log: if the node that formed the cluster is lost, empty the data directory",
		"cluster", r.self.cluster())
}

// lead updates the leader's own address and promotes the non-voters that have caught up.
func (r *reconciler) lead(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()

	if !r.self.listedAtOwnAddress() {
		err := r.changer.locked(ctx, func() error {
			return r.changer.updateAddress(ctx, r.self.id, r.self.address)
		})
		if err != nil {
			return err
		}
	}

	if err := r.list.checkAllVersions(); err != nil {
		r.self.logIfError(slog.LevelError, "incompatible members", err)
		return nil
	}
	return r.promoteCaughtUp(ctx)
}

// promoteCaughtUp probes the non-voters, and promotes those that keep up with the log.
func (r *reconciler) promoteCaughtUp(ctx context.Context) error {
	var addresses []string
	for _, s := range r.self.servers() {
		if s.Suffrage != raft.Voter {
			addresses = append(addresses, r.list.address(string(s.ID), string(s.Address)))
		}
	}
	applied := make(map[string]uint64)
	for _, node := range r.client.probeAll(ctx, addresses) {
		applied[node.ID] = node.Applied
	}

	ready := r.catchUp.round(r.self.raft.CommitIndex(), applied)
	for _, id := range ready {
		if err := r.changer.promote(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// rejoin repeats the join request if this node has no leader or is not listed at its address. The node
// may have moved or been removed, or the entry that added it may have been lost with a leader.
func (r *reconciler) rejoin(ctx context.Context) {
	leaderID, _ := r.self.leader()
	if leaderID != "" && r.self.listedAtOwnAddress() {
		return
	}

	leader := r.list.findLeader(ctx)
	if leader == "" {
		r.reportMissingQuorum()
		return
	}

	err := r.client.join(ctx, leader, rejoinTimeout)
	if !temporary(err) {
		r.self.logIfError(slog.LevelWarn, "cannot join yet; retrying", err)
	}
}

// reportMissingQuorum logs the value of --recover-single that applies to this node, if there is no quorum. A new
// value is logged at once, so that the latest line is always valid.
func (r *reconciler) reportMissingQuorum() {
	err := r.list.missingQuorum()
	if err == nil {
		return
	}
	point := storage.RecoveryPointOf(r.self.id, r.self.raft)
	r.self.limiter.Log(slog.LevelWarn,
		"no quorum; check the network and start the missing nodes, or recover if they are permanently lost", point,
		"error", err, "recover_single", point)
}

// checkJoinAddresses logs an error if a join address leads to another cluster. If discovery finds only
// that cluster for discoveryTimeout, the node has the wrong flags or the wrong directory, and stops.
func (r *reconciler) checkJoinAddresses(ctx context.Context) {
	copySuspected := r.self.copySuspected.Swap(false)
	due := copySuspected || !time.Now().Before(r.nextJoinCheck)
	if len(r.self.Join) == 0 || !due {
		return
	}
	var mismatch error
	for _, node := range r.client.discover(ctx) {
		if err := checkClusterID(r.self, node); err != nil {
			mismatch = err
			r.self.logLimited(slog.LevelError, "a join address belongs to another cluster",
				"address", node.dialed, "its_cluster", node.Cluster, "our_cluster", r.self.cluster())
		} else if node.HasState {
			r.foundOwnCluster = true
		}
	}

	if mismatch == nil || r.foundOwnCluster {
		r.mismatchSince = time.Time{}

		// If this node is the only voter although BootstrapExpect is higher, its data directory may have been copied to
		// several machines. All copies grant permits until they find each other, so keep checking in every round.
		mayBeCopy := r.self.onlyVoter() && r.self.BootstrapExpect > 1
		if !mayBeCopy {
			r.nextJoinCheck = time.Now().Add(logInterval)
		}
		return
	}

	// Keep checking in every round, because this node's own cluster may only be slow to start.
	if r.mismatchSince.IsZero() {
		r.mismatchSince = time.Now()
	}
	if time.Since(r.mismatchSince) > discoveryTimeout {
		r.self.stop(mismatch)
	}
}

// checkClusterID returns an error if node belongs to another cluster. A node that has state but no
// cluster ID has been standalone so far, and is a cluster of its own.
func checkClusterID(self *localNode, node probeResult) error {
	own := self.cluster()
	sameCluster := own != "" && node.Cluster == own
	if sameCluster || !node.HasState {
		return nil
	}
	return fmt.Errorf("--join leads to cluster %s at %s, but the data in %s belongs to cluster %s: "+
		"correct --join, or find out which cluster is current before you delete any data; "+
		"after --recover-single, keep the recovered node's data, and stop the old nodes",
		cmp.Or(node.Cluster, "(standalone)"), node.dialed, self.Dir, cmp.Or(own, "(standalone)"))
}
