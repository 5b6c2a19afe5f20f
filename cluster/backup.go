package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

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
	taken := n.stateMachine.backups.add(n.batcher.nextNumber())
	defer n.stateMachine.backups.remove(taken)

	if err := n.Do([]semaphore.Request{fsm.Noop{}})[0].Err; err != nil {
		if isUncertain(err) {
			return nil, n.downError() // it does not matter whether a no-op was applied
		}
		return nil, err
	}

	select {
	case snapshot := <-taken:
		return snapshot.Backup(n.cfg.Clock.Wall()), nil
	case <-time.After(n.cfg.Hold):
		return nil, errLagging
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Restore loads one chunk of a backup, and reports whether the restore is complete. See [fsm.LoadChunk]. The chunks of
// one restore may go to different nodes.
func (n *Node) Restore(id, chunk string, force bool) (done bool, err error) {
	reply := n.Do([]semaphore.Request{fsm.LoadChunk{ID: id, Chunk: chunk, Force: force}})[0]
	if isUncertain(reply.Err) {
		return false, errChunkUncertain
	}
	return reply.Value == semaphore.Number(1), reply.Err
}

func isUncertain(err error) bool {
	return errors.Is(err, &semaphore.Error{Code: semaphore.CodeUncertain})
}

// pendingBackups are the calls of Node.Backup that wait for their snapshots. Only the goroutine that applies entries
// can take one. It is safe for concurrent use.
type pendingBackups struct {
	mu sync.Mutex
	// after has, for each call's channel, the number of the request of this process that must be applied first.
	after map[chan *fsm.Snapshot]uint64
}

// add returns a channel that receives a snapshot once the request with that number is applied. The caller must call
// remove.
func (p *pendingBackups) add(number uint64) chan *fsm.Snapshot {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.after == nil {
		p.after = make(map[chan *fsm.Snapshot]uint64)
	}
	taken := make(chan *fsm.Snapshot, 1)
	p.after[taken] = number
	return taken
}

func (p *pendingBackups) remove(taken chan *fsm.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.after, taken)
}

// serve takes the snapshots that are due. process is this node's.
func (p *pendingBackups) serve(state *fsm.State, process uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for taken, number := range p.after {
		session, _ := state.Session(process) // without a session, nothing was applied
		if session.Next > number {
			taken <- state.Snapshot()
			delete(p.after, taken)
		}
	}
}
