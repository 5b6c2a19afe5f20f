package redisbackend

import (
	"sync"
	"time"

	"github.com/semserver/semserver/internal/timers"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// op is a request in a key worker. The worker's mutex guards it.
type op struct {
	script.Op
	deadline time.Time // when the worker gives up on it

	reply *semaphore.Reply // where Do expects the reply; nil once it is there, and for the worker's own ops
	batch *sync.WaitGroup  // Do waits on this
	wait  *wait            // set for an Acquire with a WAIT

	leadingRelease bool             // a Release that only releases precede in its batch
	sent           bool             // Redis may have executed it
	finished       bool             // it has its final reply, and is not sent again
	reclaimed      semaphore.Number // for a Reconcile: permits that expiry freed while the op was deferred
}

// wait is the part of an op that outlives Do.
type wait struct {
	began    time.Time
	waiting  *semaphore.Waiting // nil until Do has returned it
	timer    *timers.Timer      // fires when the WAIT has passed
	queued   bool               // it is in Redis's queue, rather than pending or in flight
	leftAt   time.Time          // when a Leave was added for it
	leaveErr error              // the reply to that Leave
	position uint64             // in the queue
	token    int64              // of the grant that the client received
}

// respond lets Do return this reply.
func (o *op) respond(r semaphore.Reply) {
	*o.reply, o.reply = r, nil
	o.batch.Done()
}

// uncertain reports whether the op may have changed the semaphore.
func (o *op) uncertain() bool {
	switch o.Request.(type) {
	case semaphore.Check, semaphore.Position, semaphore.Inspect, semaphore.Holders, semaphore.Waiters:
		return false
	}
	return o.sent || o.Requeued
}

// releasesFirst moves releases ahead of the concurrent requests of other clients. Acquires then find more free
// permits, and form longer runs, which cost Redis less.
func releasesFirst(ops []*op) {
	front := 0
	for i, o := range ops {
		if o.reply == nil {
			front = i + 1 // no client is blocked on it, so it is not concurrent with later requests
		} else if o.leadingRelease {
			copy(ops[front+1:], ops[front:i])
			ops[front] = o
			front++
		}
	}
}
