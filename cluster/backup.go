package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

// backupPoll is how often a backup checks whether this node has caught up.
const backupPoll = 5 * time.Millisecond

var (
	errLagging        = semaphore.Errorf(semaphore.CodeDown, "this node lags behind the leader; retry, or use another node")
	errChunkUncertain = semaphore.Errorf(semaphore.CodeUncertain, "outcome unknown; send this chunk again with the same ID")
)

// Backup returns a backup that has every change that any node acknowledged before the call. It is a copy-on-write
// view of this node's state, so writing it delays no request. It keeps old data in memory while it is referenced.
//
// If the cluster or this node does not respond within Config.Hold, the error has semaphore.CodeDown.
func (n *Node) Backup(ctx context.Context) (*fsm.Backup, error) {
	// Any request that gets its number from now on follows all acknowledged changes in the log. But the leader's reply
	// can reach a follower before the entry does, so the snapshot must wait until this node has applied the request.
	number := n.batcher.NextNumber()
	if err := n.Do([]semaphore.Request{fsm.Noop{}})[0].Err; err != nil {
		if isUncertain(err) {
			return nil, n.downError() // it does not matter whether a no-op was applied
		}
		return nil, err
	}

	deadline := n.cfg.Clock.Monotonic() + n.cfg.Hold
	for n.cfg.Clock.Monotonic() < deadline {
		if snapshot := n.stateMachine.snapshotAfter(number); snapshot != nil {
			return snapshot.Backup(n.cfg.Clock.Wall()), nil
		}
		if !wakeup.Sleep(ctx, backupPoll, nil) {
			return nil, context.Cause(ctx)
		}
	}
	return nil, errLagging
}

// snapshotAfter returns a snapshot if the request of this process with that number has been applied, and otherwise nil.
func (m *stateMachine) snapshotAfter(number uint64) *fsm.Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	session, _ := m.state.Session(m.process) // without a session, nothing was applied
	if session.Next <= number {
		return nil
	}
	return m.state.Snapshot()
}

// Restore loads one chunk of a backup, and reports whether the restore is complete. See [fsm.RestoreChunk]. The chunks of
// one restore may go to different nodes.
func (n *Node) Restore(id, chunk string, force bool) (done bool, err error) {
	reply := n.Do([]semaphore.Request{fsm.RestoreChunk{ID: id, Chunk: chunk, Force: force}})[0]
	if isUncertain(reply.Err) {
		return false, errChunkUncertain
	}
	return reply.Value == semaphore.Number(1), reply.Err
}

func isUncertain(err error) bool {
	return errors.Is(err, &semaphore.Error{Code: semaphore.CodeUncertain})
}
