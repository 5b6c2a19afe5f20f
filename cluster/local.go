package cluster

import (
	"slices"

	"github.com/semserver/semserver/semaphore"
)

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

// skipToHolders starts each search for one holder at that holder's grant. This node's state may be stale, so it only
// supplies the cursor, and the rows still come through the log. The log thus needs no request that an older node lacks.
func (r LocalReader) skipToHolders(requests []semaphore.Request) []semaphore.Request {
	if !slices.ContainsFunc(requests, startsSearch) {
		return requests
	}
	r.machine.mu.Lock()
	defer r.machine.mu.Unlock()

	requests = slices.Clone(requests)
	for i, request := range requests {
		if startsSearch(request) {
			search := request.(semaphore.Holders)
			search.Cursor = r.machine.state.CursorBefore(search.Key, search.Holder)
			requests[i] = search
		}
	}
	return requests
}

func startsSearch(request semaphore.Request) bool {
	search, ok := request.(semaphore.Holders)
	return ok && search.Holder != "" && search.Cursor == 0
}
