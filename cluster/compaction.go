package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

const (
	// compactionPoll is how often the node checks the size of the log.
	compactionPoll = 500 * time.Millisecond
	// snapshotEntries is the number of entries that triggers a snapshot, however small they are. A restart replays
	// them in about two seconds. A server that only ticks would need weeks to reach Config.SnapshotBytes.
	snapshotEntries = 100_000
	// snapshotApplyTime triggers a snapshot when the entries have taken this long to apply, because a restart would
	// take as long again. A short entry can be expensive, for example if it moves thousands of permits.
	snapshotApplyTime = 5 * time.Second
	// largeState is a size of the state, as Limits.MaxMemory counts it. Above it, Config.SnapshotBytes, snapshotEntries
	// and snapshotApplyTime grow in proportion to the state. A snapshot writes the whole state, so with fixed limits a
	// large node would spend most of its time on snapshots.
	largeState = 256 << 20
	// snapshotFailurePause is the pause after a snapshot has failed. Each attempt may write the whole state.
	snapshotFailurePause = 10 * time.Second
)

var errChangeInProgress = semaphore.Errorf(semaphore.CodeDown, "a membership or leader change is in progress; nothing was changed, so you can retry")

// compactLog takes a snapshot whenever one is due (Raft thesis 5.1), until ctx is canceled.
func (n *Node) compactLog(ctx context.Context) {
	for wakeup.Sleep(ctx, compactionPoll, nil) {
		if !n.snapshotDue() && !n.shortOfSpace() && !n.store.SnapshotMissing() {
			continue
		}
		err := n.Snapshot(ctx)
		if ctx.Err() != nil {
			return // the shutdown may have interrupted it
		}
		if err != nil && !errors.Is(err, errChangeInProgress) {
			n.cfg.Logger.Error("snapshot failed; the log grows until one succeeds", "error", err, "retry_in", snapshotFailurePause)
			wakeup.Sleep(ctx, snapshotFailurePause-compactionPoll, nil) // the loop sleeps for the rest
		}
	}
}

// snapshotDue reports whether the log since the last snapshot is too long to replay. hashicorp/raft's own trigger
// counts only entries, and ours vary in size by a factor of a thousand.
func (n *Node) snapshotDue() bool {
	m := n.stateMachine
	scale := max(1, float64(m.view.Load().stats.Memory)/largeState)

	tooLarge := float64(m.logBytes.Load()) >= scale*float64(n.cfg.SnapshotBytes)
	tooMany := float64(m.logEntries.Load()) >= scale*snapshotEntries
	tooSlow := float64(m.logNanos.Load()) >= scale*float64(snapshotApplyTime)
	return tooLarge || tooMany || tooSlow
}

// shortOfSpace reports whether the volume is nearly full, and a snapshot would free a part of the log.
func (n *Node) shortOfSpace() bool {
	applied := n.raft.AppliedIndex()
	return applied > minTrailingLogs && n.store.NeedsCompaction(applied-minTrailingLogs)
}

// Snapshot writes the state to the data directory and truncates the log. During a membership or leader change
// it retries for up to Config.Hold, and then returns a *semaphore.Error with CodeDown.
func (n *Node) Snapshot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Hold)
	defer cancel()
	return retryDuringChange(ctx, n.takeSnapshot)
}

// takeSnapshot keeps half of the entries since the last snapshot, so that a follower can catch up from the log
// after a short outage. On a volume that is nearly full, it keeps as few as it may.
func (n *Node) takeSnapshot() error {
	trailing := max(minTrailingLogs, uint64(n.stateMachine.logEntries.Load())/2)
	if n.shortOfSpace() {
		trailing = minTrailingLogs
	}

	err := n.reloadRaft(func(cfg *raft.ReloadableConfig) { cfg.TrailingLogs = trailing })
	if err != nil {
		return fmt.Errorf("set trailing logs: %w", err)
	}
	if err := n.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}
