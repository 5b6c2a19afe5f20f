package cluster

import "github.com/semserver/semserver/semaphore"

// LocalReader reads this node's copy of the state. It writes nothing to the log, and sends nothing to other nodes. Its
// replies can be stale, for any length of time while the node is not ready. It is safe for concurrent use.
type LocalReader struct{ machine *stateMachine }

// Local returns a reader of this node's state.
func (n *Node) Local() LocalReader { return LocalReader{n.stateMachine} }

// Do answers Inspect and Scan requests, and panics for others. The node applies no entry in the meantime, so the batch
// should be small.
func (r LocalReader) Do(requests []semaphore.Request) []semaphore.Reply {
	r.machine.mu.Lock()
	defer r.machine.mu.Unlock()

	replies := make([]semaphore.Reply, len(requests))
	for i, request := range requests {
		replies[i] = r.machine.state.Peek(request)
	}
	return replies
}
