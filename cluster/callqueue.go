package cluster

import (
	"slices"
	"time"
)

// callQueue holds the calls that are not in a batch yet. The batcher's lock guards it.
//
// The node's own requests have a separate queue, because one disconnect can add 100,000 of them, and clients must not
// wait for all of those. So the two kinds can overtake each other. That is safe because an internal request names the
// ticket of the wait or grant that it concerns. Once a newer request of the same holder has taken over that wait or
// grant, the ticket no longer matches, and the internal request changes nothing.
type callQueue struct {
	// clients are the calls of Node.Do, oldest first. Invariant: a caller is blocked on each.
	clients []*call
	// internal are the calls of Node.submit, oldest first. Invariant: each has one request.
	internal []*call
	// requests is the number of requests in both.
	requests int
}

func (q *callQueue) push(c *call) {
	if c.isInternal() {
		q.internal = append(q.internal, c)
	} else {
		q.clients = append(q.clients, c)
	}
	q.requests += len(c.requests)
}

// connections returns the number of client connections in the queue. Each has at most one call at a time.
func (q *callQueue) connections() int { return len(q.clients) }

// cut removes the oldest calls, up to about limit requests, and returns them as a batch without sequence numbers.
func (q *callQueue) cut(limit int, now time.Duration) *batch {
	bt := &batch{created: now}

	// Internal calls go first, so that a client sees their effect unless there is a backlog. They leave up to
	// half of the batch to clients.
	clientRequests := q.requests - len(q.internal)
	reserved := min(clientRequests, limit/2)
	taken := bt.fill(q.internal, limit-reserved)
	clear(q.internal[:taken])
	q.internal = q.internal[taken:] // moving the rest to the front would take quadratic time

	taken = bt.fill(q.clients, limit)
	q.clients = slices.Delete(q.clients, 0, taken)

	q.requests -= bt.requests
	bt.callers = countCallers(bt.calls)
	return bt
}

// removeClients removes and returns the selected calls of clients.
func (q *callQueue) removeClients(selected func(*call) bool) (removed []*call) {
	kept := q.clients[:0]
	for _, c := range q.clients {
		if selected(c) {
			removed = append(removed, c)
			q.requests -= len(c.requests)
		} else {
			kept = append(kept, c)
		}
	}
	clear(q.clients[len(kept):])
	q.clients = kept
	return removed
}
