package cluster

// Raft replaces only a leader that is silent. A leader whose disk hangs keeps sending heartbeats while it applies
// nothing. This file handles that case, and the other ways in which a disk can stop a cluster whose nodes are running.

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/membership"
)

const (
	// stallPoll is how often the node checks for progress while entries are in flight.
	stallPoll = 100 * time.Millisecond
	// idlePoll is how often watchCommits checks for entries in flight while there are none.
	idlePoll = 500 * time.Millisecond
	// maxCommitStall is how long entries or batches may be in flight without a result before a node is not ready.
	maxCommitStall = 2 * time.Second
)

// writeStatus returns what the other nodes need to know about this node's writes. It does not block.
func (n *Node) writeStatus() membership.WriteStatus {
	return membership.WriteStatus{
		DiskFailing:    n.store.Health() != nil,
		DiskLatency:    n.store.Latency(),
		CommitsStalled: n.commitsStalled.Load(),
	}
}

// watchCommits sets commitsStalled while this node leads and its entries are not applied, until ctx is canceled. The
// cause may be this node's disk, or followers that answer heartbeats but cannot store entries.
//
// It counts polls instead of measuring time, so that a pause of the process does not look like a stall.
func (n *Node) watchCommits(ctx context.Context) {
	var stalledFor time.Duration
	var previous *stateView
	repeat(ctx, nil, func() time.Duration {
		current := n.stateMachine.view.Load() // each applied entry replaces it
		hasEntriesInFlight := n.proposer.isLeader() && n.proposer.futures.Load() > 0
		if hasEntriesInFlight && current == previous {
			stalledFor += stallPoll
		} else {
			stalledFor = 0
		}
		previous = current
		n.commitsStalled.Store(stalledFor >= maxCommitStall)

		if !hasEntriesInFlight {
			return idlePoll
		}
		return stallPoll
	})
}

// stalledLeader hands leadership to another node when this node's disk hangs, and later ends the process.
type stalledLeader struct {
	node *Node

	// These describe the current stall.
	handedOver bool // another node was told to take over
	warned     bool // the lack of a successor was logged
}

// run checks the disk until ctx is canceled.
func (s *stalledLeader) run(ctx context.Context) {
	repeat(ctx, nil, func() time.Duration {
		stall := s.node.store.Stall()
		if stall < s.node.cfg.handOverAfter {
			s.handedOver = false
			s.warned = false
			return s.node.cfg.handOverAfter - stall // no write can be overdue sooner
		}

		if s.node.raft.State() == raft.Leader {
			s.handOver(ctx, stall)
		}
		if s.handedOver && stall >= s.node.cfg.exitAfter {
			s.exitIfReplaced(ctx, stall)
		}

		// Both steps ask all members, and an election needs time.
		return s.node.cfg.ElectionTimeout + stallPoll
	})
}

// handOver tells a healthy follower to start an election at once (Raft thesis 3.10). It logs only afterwards, because
// the logger may write to the same disk.
//
// Raft.LeadershipTransfer would send the same message. But it runs on Raft's main goroutine, which may be the one that
// hangs, for example while it writes a configuration or allocates a segment. The message is always safe, because it
// causes nothing but an election. This node takes no part in that until its log is flushed (storage/parallellog.go).
func (s *stalledLeader) handOver(ctx context.Context, stall time.Duration) {
	n := s.node
	successor, err := n.membership.Successor(ctx, stall)
	if err == nil {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.id)}
		err = n.transport.TimeoutNow(successor.ID, successor.Address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}

	if err == nil {
		s.handedOver = true
		n.cfg.Metrics.diskHandOvers.Inc()
		n.cfg.Logger.Warn("handing over leadership, because a disk write has stalled",
			"node", successor.ID, "address", successor.Address, "duration", stall.Round(time.Millisecond))
		return
	}

	// After a handover, an error is normal: Raft may be too stuck to notice that it has been replaced.
	if !s.handedOver && !s.warned && ctx.Err() == nil {
		s.warned = true
		n.cfg.Logger.Warn("a disk write has stalled, but no other node can take over", "error", err)
	}
}

// exitIfReplaced ends the process, unless the cluster has no working leader. A former leader cannot follow the new one
// before it has stored the new term, so it is of no use to its clients. Exiting disconnects them, and lets a supervisor
// move the node. A follower with a stalled disk still forwards requests, so it keeps running.
func (s *stalledLeader) exitIfReplaced(ctx context.Context, stall time.Duration) {
	if !s.node.membership.HasOtherLeader(ctx) {
		return
	}
	s.handedOver = false
	s.node.cfg.Fatal(fmt.Errorf("a disk write has stalled for %v, and another node has taken over; check the disk and restart the node",
		stall.Truncate(time.Second)))
}
