package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/membership"
)

const (
	// watchdogPoll is how often the watchdog checks for progress.
	watchdogPoll = 200 * time.Millisecond
	// maxCommitStall is how long entries or batches may be in flight without a result before a node is not ready.
	maxCommitStall = 2 * time.Second
)

// The causes of a stall that are not the disk's.
var (
	errTransferStuck = errors.New("a leadership transfer blocks all writes")
	errNoProgress    = errors.New("no entry is applied")
)

// watchdog replaces a leader that commits nothing while the other nodes could. Raft replaces only a leader that is
// silent, and a leader goes on sending heartbeats if its disk hangs, or if it is stuck in any other way.
//
//  1. After Config.handOverAfter, it tells a follower to start an election, if that node can win one and commit.
//  2. If this node has not recovered when the others have worked without it for Config.exitAfter, it ends the process.
//
// It counts its polls instead of measuring time, so that a pause of the process does not look like a stall. All fields
// belong to the goroutine of run.
type watchdog struct {
	node *Node

	view    *stateView // at the previous poll; each applied entry replaces it
	hadWork bool       // at the previous poll

	stalledFor time.Duration // how long this node has led without progress
	warned     bool          // the lack of a successor was logged in this stall
	nextAsk    time.Time     // the other nodes are not asked again before

	handOver *handOver // nil unless this node has handed over, and has not recovered since
}

// handOver is what the watchdog remembers of a handover.
type handOver struct {
	view *stateView // at that time

	// committed is the index that the other nodes must have when they are next asked. It is from the previous question,
	// because under load the slowest follower always lacks the latest entries.
	committed uint64

	replaced    bool          // when last asked, the other nodes worked without this one
	replacedFor time.Duration // for how long they have; 0 unless replaced is set
}

// writeStatus returns what the other nodes need to know about this node's writes. It does not block.
func (n *Node) writeStatus() membership.WriteStatus {
	return membership.WriteStatus{
		DiskFailing:    n.store.Health() != nil,
		DiskLatency:    n.store.Latency(),
		ApplyLatency:   n.stateMachine.latency(),
		CommitsStalled: n.commitsStalled.Load(),
	}
}

// run watches the node until ctx is canceled.
func (w *watchdog) run(ctx context.Context) {
	cfg := w.node.cfg
	repeat(ctx, nil, func() time.Duration {
		w.measure()

		stalled := w.stalledFor >= cfg.handOverAfter
		concernsOthers := cfg.hasPeers() && (stalled || w.handOver != nil)
		if !concernsOthers || time.Now().Before(w.nextAsk) {
			return watchdogPoll
		}

		if w.handOver != nil {
			w.exitIfReplaced(ctx)
		}
		if stalled {
			w.tryHandOver(ctx)
		}
		w.nextAsk = time.Now().Add(cfg.ElectionTimeout) // both steps ask all members, and an election needs time
		return watchdogPoll
	})
}

// measure accounts for the time since the previous poll, and sets Node.commitsStalled.
func (w *watchdog) measure() {
	n := w.node
	leads := n.raft.State() == raft.Leader
	hasWork := leads && w.hasWork()
	view := n.stateMachine.view.Load()
	commitsNothing := w.hadWork && hasWork && view == w.view
	w.hadWork = hasWork
	w.view = view

	// A leader with a write that hangs is not ready, and cannot vote, even if no commit waits for that write.
	writeHangs := leads && w.writeHasHungFor(w.stalledFor+watchdogPoll)
	if commitsNothing || writeHangs {
		w.stalledFor += watchdogPoll
	} else {
		w.stalledFor = 0
		w.warned = false
	}

	if w.handOver != nil && w.recovered() {
		w.handOver = nil
		n.cfg.Logger.Info("recovered from the stall")
	}
	if w.handOver != nil && w.handOver.replaced {
		w.handOver.replacedFor += watchdogPoll
	}

	n.commitsStalled.Store((commitsNothing && w.stalledFor >= maxCommitStall) || w.handOver != nil)
}

// writeHasHungFor reports whether one and the same disk write has been in progress for that long. A series of slow
// writes does not count.
func (w *watchdog) writeHasHungFor(d time.Duration) bool { return w.node.store.Stall() > d }

// hasWork reports whether a leader has anything to commit. An idle one does not stall.
func (w *watchdog) hasWork() bool {
	n := w.node
	if !n.proposer.isLeader() {
		return true // its TermStart entry
	}
	if n.proposer.futures.Load() > 0 {
		return true
	}
	queued, _ := n.batcher.Load()
	return queued > 0 || n.followers.Pending().Requests > 0
}

// recovered reports whether this node applies entries again, and could lead again. A node with a stuck transfer works as a
// follower, but could not.
func (w *watchdog) recovered() bool {
	applies := w.view != w.handOver.view
	return applies && !w.writeHasHungFor(watchdogPoll) && !w.node.transferInProgress()
}

// cause returns the likely reason for a stall.
func (w *watchdog) cause() error {
	if stall := w.node.store.Stall(); stall > watchdogPoll {
		return fmt.Errorf("a disk write has stalled for %v", stall.Round(time.Millisecond))
	}
	if w.node.transferInProgress() {
		return errTransferStuck
	}
	return errNoProgress
}

// tryHandOver tells a healthy follower to start an election at once (Raft thesis 3.10). It logs only afterwards, because
// the logger may write to a disk that hangs.
//
// Raft.LeadershipTransfer would send the same message. But it needs Raft's main goroutine, which may be the one that
// hangs, and an earlier transfer may be what is stuck. The message is always safe, because it causes nothing but an
// election. This node takes no part in that until its log is fsynced (storage/parallellog.go).
func (w *watchdog) tryHandOver(ctx context.Context) {
	n := w.node
	cause := w.cause()

	successor, err := n.membership.Successor(ctx, w.stalledFor)

	// Successor takes a second if a member is silent, and the stall may have ended in that time.
	applies := n.stateMachine.view.Load() != w.view
	if applies && !w.writeHasHungFor(w.stalledFor) {
		return
	}

	if err == nil {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.id)}
		err = n.transport.TimeoutNow(successor.ID, successor.Address, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}

	if err == nil {
		w.handOver = &handOver{view: w.view, committed: n.raft.AppliedIndex()}
		n.commitsStalled.Store(true) // at once, so that nobody transfers leadership back
		n.cfg.Metrics.stallHandOvers.Inc()
		n.cfg.Logger.Warn("handing over leadership, because this node has stalled",
			"cause", cause, "duration", w.stalledFor, "node", successor.ID, "address", successor.Address)
		return
	}

	// After a handover, an error is normal: Raft may be too stuck to notice that it has been replaced.
	if w.handOver == nil && !w.warned && ctx.Err() == nil {
		w.warned = true
		n.cfg.Logger.Warn("the leader has stalled, but no other node can take over", "cause", cause, "error", err)
	}
}

// exitIfReplaced ends the process once the other nodes have worked without it for long enough. A node that has not
// recovered is of no use to its clients, or would stop the cluster again if it were elected. Exiting disconnects the
// clients, and lets a supervisor restart or move the node.
func (w *watchdog) exitIfReplaced(ctx context.Context) {
	n := w.node
	h := w.handOver
	h.replaced = n.membership.Replaced(ctx, h.committed)
	h.committed = n.raft.AppliedIndex()
	if !h.replaced {
		h.replacedFor = 0
		return
	}
	if h.replacedFor < n.cfg.exitAfter {
		return
	}

	w.handOver = nil
	n.cfg.Fatal(fmt.Errorf("%w, and another node has taken over; restart this node", w.cause()))
}
