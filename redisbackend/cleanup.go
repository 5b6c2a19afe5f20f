package redisbackend

import "github.com/semserver/semserver/redisbackend/internal/script"

// cleanupShare is how many ops of a call are reserved for Leaves and Revokes. They get more only if clients' requests
// leave room.
const cleanupShare = script.MaxOps / 2

// cleanupQueue holds the Leaves and Revokes of a worker. They have their own queue because one disconnect can add
// 100,000 of them, and other clients must not wait for those. The zero value is an empty queue.
//
// A Leave or Revoke names its Acquire by ticket, so it cannot hit a wrong grant if it is reordered with other
// requests. In two cases the order still matters, and the worker uses takeAllOf to move a holder's ops to its pending
// list:
//
//   - A later request of the same holder must not pass them (worker.add).
//   - A Leave must not pass its own Acquire when that is sent again (worker.requeue).
type cleanupQueue struct {
	byHolder map[string][]*op // oldest first; Invariant: no list is empty
	count    int              // number of ops in byHolder
	// order has the holder of each pushed op, oldest first, and gives pop its order. takeAllOf does not remove
	// entries here, so pop skips a holder that has no ops left.
	order []string
}

func (q *cleanupQueue) len() int { return q.count }

func (q *cleanupQueue) push(o *op) {
	if q.byHolder == nil {
		q.byHolder = map[string][]*op{}
	}
	holder := o.Holder()
	q.byHolder[holder] = append(q.byHolder[holder], o)
	q.order = append(q.order, holder)
	q.count++
}

// pop removes and returns the oldest op. The queue must not be empty.
func (q *cleanupQueue) pop() *op {
	for {
		holder := q.order[0]
		q.order = q.order[1:]
		if ops := q.byHolder[holder]; len(ops) > 0 {
			q.replace(holder, ops[1:])
			return ops[0]
		}
	}
}

// takeAllOf removes and returns the ops of a holder.
func (q *cleanupQueue) takeAllOf(holder string) []*op {
	ops := q.byHolder[holder]
	q.replace(holder, nil)
	return ops
}

// all returns the ops in no particular order.
func (q *cleanupQueue) all() []*op {
	all := make([]*op, 0, q.count)
	for _, ops := range q.byHolder {
		all = append(all, ops...)
	}
	return all
}

func (q *cleanupQueue) dropFinished() {
	for holder, ops := range q.byHolder {
		if unfinished := withoutFinished(ops); len(unfinished) < len(ops) {
			q.replace(holder, unfinished)
		}
	}
}

// replace replaces the ops of a holder with a subset of them, which may be empty.
func (q *cleanupQueue) replace(holder string, ops []*op) {
	q.count -= len(q.byHolder[holder]) - len(ops)
	switch {
	case q.count == 0:
		*q = cleanupQueue{} // frees the memory of a backlog
	case len(ops) == 0:
		delete(q.byHolder, holder)
	default:
		q.byHolder[holder] = ops
	}
}
