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

// handOverTo is HandOver to a given voter, or to any if id is empty.
func (n *Node) handOverTo(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	if err := n.membership.HandOver(ctx, id); err != nil && !errors.Is(err, membership.ErrNoTarget) {
		n.cfg.Logger.Warn("leadership transfer failed; the other nodes will hold an election", "error", err)
	}
}

// Halt fails all pending and future requests with SHUTDOWN, or with UNCERTAIN if they may be applied. Waiters get
// UNCERTAIN too, because the leader can still grant their requests. Close calls Halt. Call it earlier to unblock
// clients when a shutdown runs out of time.
func (n *Node) Halt() {
	n.batcher.Close()
	n.waiters.close()
}

// Close waits briefly for pending requests, fails the rest, and stops the node.
func (n *Node) Close() error {
	// Finish the requests while the cluster can still commit them.
	drain(n.batcher.Idle)
	n.Halt()

	// Stop proposing, and let Raft resolve the entries that it has.
	n.membership.Close()
	n.cancel()
	n.wg.Wait()
	resolved := func() bool { return n.proposer.futures.Load() == 0 }
	drain(resolved)

	// Raft's shutdown and a running snapshot can block on an RPC to a dead peer, or on an fsync that keeps failing.
	// Close the network and stop the fsync retries before waiting for them.
	shutdown := n.raft.Shutdown()
	networkErr := n.closeNetwork()
	n.store.StopParallelWrites()
	raftErr := shutdown.Error()
	n.compaction.Wait()
	drain(resolved)

	storeErr := n.store.Close()
	return errors.Join(networkErr, raftErr, storeErr)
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
	deadline := time.Now().Add(drainTimeout)
	for !done() && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
}
