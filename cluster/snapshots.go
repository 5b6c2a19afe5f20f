package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/semaphore"
)

const (
	// snapshotLook is how often the node looks how much log has been written.
	snapshotLook = 500 * time.Millisecond
	// snapshotAgain is how soon a snapshot is tried again that a change of the members was in the way of.
	snapshotAgain = 20 * time.Millisecond
)

// snapshots takes a snapshot whenever enough log has been written: that bounds the disk it takes and
// the time that a restart takes. Raft's own rule counts entries, and ours differ in size by a thousand.
func (n *Node) snapshots(ctx context.Context) {
	ticker := time.NewTicker(snapshotLook)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if n.stateMachine.logBytes.Load() < n.cfg.SnapshotBytes {
			continue
		}
		if err := n.Snapshot(ctx); err != nil && !errors.Is(err, errChanging) {
			n.cfg.Logger.Error("snapshot failed; the log grows until one succeeds", "error", err)
		}
	}
}

// trail sets how much log stays behind the next snapshot: half of what has been written since the last
// one, so that a node which was away for a moment catches up by entries and needs no snapshot.
func (n *Node) trail() error {
	cfg := n.raft.ReloadableConfig()
	cfg.TrailingLogs = max(trailingEntries, uint64(n.stateMachine.logEntries.Load())/2)
	if err := n.raft.ReloadConfig(cfg); err != nil {
		return fmt.Errorf("set how much log stays: %w", err)
	}
	return nil
}

// Snapshot writes the state to the data directory and cuts the log behind it. It returns when that
// is done. While the members or the leader change, Raft cannot do it: then it is tried again until ctx ends,
// or a request would not be held any longer.
func (n *Node) Snapshot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Hold)
	defer cancel()
	return betweenChanges(ctx, n.snapshot)
}

// errChanging is why no snapshot was taken, although nothing failed.
var errChanging = semaphore.Errorf(semaphore.CodeDown, "a membership or leader change is in progress; nothing was done: try again")

// betweenChanges takes a snapshot as soon as no change of the members or the leader is in its way.
func betweenChanges(ctx context.Context, take func() error) error {
	for {
		err := take()
		if err == nil || !inTheWay(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return errChanging
		case <-time.After(snapshotAgain):
		}
	}
}

// inTheWay reports whether Raft refuses a snapshot only because of a change that is under way. One of its
// refusals has no name.
func inTheWay(err error) bool {
	return errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
		strings.Contains(err.Error(), "wait until the configuration entry")
}

func (n *Node) snapshot() error {
	if err := n.trail(); err != nil {
		return err
	}
	err := n.raft.Snapshot().Error()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}
