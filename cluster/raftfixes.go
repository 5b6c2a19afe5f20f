package cluster

// Workarounds for hashicorp/raft. cluster/WORKAROUNDS.md lists all of them, with their tests.

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// electionPoll is how often a node that knows no leader checks for failed elections.
	electionPoll = 100 * time.Millisecond
	// failingDiskTimeoutFactor multiplies the election timeout of a node whose disk fails. Raft waits for a random
	// time of up to twice the timeout. So a factor above two lets a healthy node start its election first.
	failingDiskTimeoutFactor = 3
	// maxElectionDoublings is how often the election timeout doubles after elections that have failed.
	maxElectionDoublings = 3
	// snapshotRetryPause is the pause after a snapshot that a membership or leader change has prevented.
	snapshotRetryPause = 20 * time.Millisecond
)

// adjustElectionTimeout lengthens Raft's timeouts while the configured ones would prevent a useful election, until ctx is
// canceled.
func (n *Node) adjustElectionTimeout(ctx context.Context) {
	termWithLeader := n.raft.CurrentTerm() // the last term in which this node knew a leader
	repeat(ctx, n.raftChanged, func() time.Duration {
		term := n.raft.CurrentTerm()
		_, leader := n.raft.LeaderWithID()
		if leader != "" {
			termWithLeader = term
		}

		timeout := n.cfg.ElectionTimeout
		switch {
		case n.raft.State() == raft.Leader:
			// A leader derives its heartbeat interval from the timeout, so it needs the configured one.
		case n.store.Health() != nil:
			// A node with a full disk can often still store its vote. It would win, fail to write its first entry,
			// step down and win again. So let the others go first. The node must not stay out altogether: if all disks
			// were full, only a new leader's write would show that they have space again.
			timeout *= failingDiskTimeoutFactor
		case term > termWithLeader+1:
			// An election takes about ten fsyncs in a row. If all disks are slow, each one would time out just before
			// it succeeds, so back off. A partition does not get here, because a failed pre-vote starts no term.
			failedElections := term - termWithLeader - 1
			timeout <<= min(failedElections, maxElectionDoublings)
		}

		err := n.reloadRaft(func(cfg *raft.ReloadableConfig) {
			cfg.HeartbeatTimeout = timeout
			cfg.ElectionTimeout = timeout
		})
		if err != nil {
			n.cfg.Logger.Error("cannot set the election timeout", "error", err)
		}

		if leader == "" {
			return electionPoll // Raft's observers do not learn of a failed election
		}
		return n.cfg.ElectionTimeout / 2 // soon enough for a disk that fails just as the leader does
	})
}

// reloadRaft changes some of Raft's settings, and leaves the others as they are.
func (n *Node) reloadRaft(change func(*raft.ReloadableConfig)) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	cfg := n.raft.ReloadableConfig()
	change(&cfg)
	return n.raft.ReloadConfig(cfg)
}

// transferInProgress reports whether Raft would reject this node's entries because of a leadership transfer. That can
// outlast the leadership, and can last for good (hashicorp/raft#696).
//
// Raft's API tells only a leader. How long the rejections have lasted proves nothing either, because a transfer whose
// target freezes ends only when the transport gives up. So this reads Raft's private flag.
func (n *Node) transferInProgress() bool { return atomic.LoadInt32(transferFlag(n.raft)) != 0 }

// transferFlag returns the address of the flag, which Raft accesses atomically. It relies on version 1.7.3.
func transferFlag(r *raft.Raft) *int32 {
	field := reflect.ValueOf(r).Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
	return (*int32)(field.Addr().UnsafePointer())
}

// retryDuringChange calls take until no change prevents it, or ctx ends.
func retryDuringChange(ctx context.Context, take func() error) error {
	for {
		err := take()
		if err == nil || !isChangeInProgress(err) {
			return err
		}
		if !wakeup.Sleep(ctx, snapshotRetryPause, nil) {
			return errChangeInProgress
		}
	}
}

func isChangeInProgress(err error) bool {
	return errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		strings.Contains(err.Error(), "wait until the configuration entry") // Raft exports no error for this
}
