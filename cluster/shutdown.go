package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/semserver/semserver/cluster/internal/membership"
)

// drainTimeout limits each step of a shutdown that depends on other nodes.
const drainTimeout = 2 * time.Second

// HandOver transfers leadership away before a shutdown, which saves the cluster an election timeout. It gives
// up after two seconds.
func (n *Node) HandOver() { n.handOverTo("") }

func (n *Node) handOverTo(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if err := n.membership.HandOver(ctx, id); err != nil && !errors.Is(err, membership.ErrNoTarget) {
		n.cfg.Logger.Warn("leadership transfer failed; the other nodes will hold an election", "error", err)
	}
}

// Halt fails all pending and future requests with SHUTDOWN, or with UNCERTAIN if they may be applied. Close
// calls it. Call it earlier to unblock clients when a shutdown runs out of time.
func (n *Node) Halt() {
	n.batcher.close()
	n.waiters.close()
}

// Close waits briefly for pending requests, fails the rest, and stops the node.
func (n *Node) Close() error {
	drain(n.batcher.idle)
	n.Halt()
	n.membership.Close()
	n.cancel()
	n.wg.Wait()
	resolved := func() bool { return n.proposer.futures.Load() == 0 }
	drain(resolved)
	// Raft's shutdown and a snapshot wait for RPCs and for a failed flush. The next two steps end both.
	shutdown := n.raft.Shutdown()
	err := n.closeNetwork()
	n.store.StopParallelWrites()
	err = errors.Join(err, shutdown.Error())
	n.compaction.Wait()
	drain(resolved)
	return errors.Join(err, n.store.Close())
}

func (n *Node) closeNetwork() error {
	n.membership.Close()
	if n.network == nil {
		return nil
	}
	return n.network.Close()
}

// drain waits until done returns true, for at most drainTimeout.
func drain(done func() bool) {
	for deadline := time.Now().Add(drainTimeout); !done() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}
