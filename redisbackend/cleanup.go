package redisbackend

import "github.com/semserver/semserver/redisbackend/internal/script"

// cleanupShare is how many ops of a call the cleanup can count on. The others are left to clients if they need them.
const cleanupShare = script.MaxOps / 2

// cleanupQueue holds the Leaves and Revokes of a worker. They have their own queue because one disconnect can add
// 100,000 of them, and other clients must not wait for those. The zero value is an empty queue.
//
// They name their Acquire by its ticket, so they can pass other requests or be passed without touching a wrong grant.
// In two cases the order matters all the same, and the worker moves them to its pending ops with takeAllOf:
//
//   - A later request of the same holder must not pass them (worker.add).
//   - A Leave must not pass its own Acquire when that is sent again (worker.requeue).
type cleanupQueue struct {
	byHolder map[string][]*op // oldest first; Invariant: no list is empty
	count    int              // number of ops in byHolder
	// turns has the holder of each pushed op, oldest first. An entry stays behind if its op is removed out of turn.
	turns []string
}

func (q *cleanupQueue) len() int { return q.count }

func (q *cleanupQueue) push(o *op) {
	if q.byHolder == nil {
		q.byHolder = map[string][]*op{}
	}
	holder := o.Holder()
	q.byHolder[holder] = append(q.byHolder[holder], o)
	q.turns = append(q.turns, holder)
	q.count++
}

// pop removes and returns the oldest op. The queue must not be empty.
func (q *cleanupQueue) pop() *op {
	for {
		holder := q.turns[0]
		q.turns = q.turns[1:]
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

// replace sets the ops of a holder to a part of them.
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
