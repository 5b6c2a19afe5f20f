package batcher

import (
	"cmp"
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
	// clients are the calls of Batcher.Add, oldest first. Invariant: a caller is blocked on each.
	clients []*Call
	// internal are the calls of Batcher.Submit, oldest first. Invariant: each has one request.
	internal []*Call
	// requests is the number of requests in both.
	requests int
	// weight is the weight of all calls, and clientWeight that of the clients' calls.
	weight       int
	clientWeight int
}

func (q *callQueue) push(c *Call) {
	if c.isInternal() {
		q.internal = append(q.internal, c)
	} else {
		q.clients = append(q.clients, c)
	}
	q.count(c, +1)
}

// count adds a call to the totals, or subtracts it if sign is -1.
func (q *callQueue) count(c *Call, sign int) {
	q.requests += sign * len(c.requests)
	q.weight += sign * c.weight
	if !c.isInternal() {
		q.clientWeight += sign * c.weight
	}
}

// cut removes calls with a weight of about limit, and returns them as a batch without sequence numbers. The queue must
// not be empty. limit must be at least fullBatch, so that any internal call fits into half of it.
func (q *callQueue) cut(limit int, now time.Duration) *Batch {
	bt := &Batch{created: now}

	// Internal calls go first, so that a client sees their effect unless there is a backlog. They leave up to
	// half of the batch to clients.
	reserved := min(q.clientWeight, limit/2)
	taken := bt.fill(q.internal, limit-reserved)
	clear(q.internal[:taken])
	q.internal = q.internal[taken:] // moving the rest to the front would take quadratic time

	if len(q.clients) > 0 {
		q.cutClients(bt, limit)
	}

	for _, c := range bt.calls {
		q.count(c, -1)
	}
	return bt
}

// cutClients moves calls of clients to a batch. If they do not all fit, it takes the oldest call and then the lightest
// ones. So a single renewal does not wait behind the pipelines of a thousand connections, and no call starves.
//
// Calls may overtake each other, because they come from different connections and none of them has been answered.
func (q *callQueue) cutClients(bt *Batch, limit int) {
	allFit := bt.weight+q.clientWeight <= limit

	bt.add(q.clients[0])
	limit = max(limit, bt.weight+limit/4) // leave some room even after a heavy call
	others := q.clients[1:]

	// In the usual cases, the calls to take are at the front of the queue.
	lighter := func(a, b *Call) int { return cmp.Compare(a.weight, b.weight) }
	if allFit || slices.IsSortedFunc(others, lighter) {
		taken := bt.fill(others, limit)
		q.clients = slices.Delete(q.clients, 0, 1+taken)
		return
	}

	lightest := slices.Clone(others)
	slices.SortStableFunc(lightest, lighter)
	taken := bt.fill(lightest, limit)

	inBatch := map[*Call]bool{q.clients[0]: true}
	for _, c := range lightest[:taken] {
		inBatch[c] = true
	}
	q.clients = slices.DeleteFunc(q.clients, func(c *Call) bool { return inBatch[c] })
}

// abandonClients removes the selected calls of clients, and fails them with err.
func (q *callQueue) abandonClients(err error, selected func(*Call) bool) {
	q.clients = slices.DeleteFunc(q.clients, func(c *Call) bool {
		if !selected(c) {
			return false
		}
		q.count(c, -1)
		c.abandon(err)
		return true
	})
}
