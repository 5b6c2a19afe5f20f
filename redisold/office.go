package redisold

import (
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/redisold/script"
	"github.com/semserver/semserver/semaphore"
)

// mostTokens is above every token that a semaphore comes to: from the highest floor that can be set by hand, it is
// 2^51 grants away, and as much is left up to where tokens end.
const mostTokens = semaphore.MaxMinToken + 1<<51

// office is what all desks share.
type office struct {
	books   books
	limits  semaphore.Limits
	hold    time.Duration
	window  time.Duration // how long after it was sent a call may still take effect
	crowd   int           // how many requests are worth a call that overlaps
	metrics *Metrics
	waiters atomic.Int64 // in all lines
	hunting hunting

	incarnation uint64
	tickets     atomic.Uint64
	serials     atomic.Uint64
	floor       atomic.Int64 // the highest token seen
}

// stamp is for the next call about a semaphore.
func (o *office) stamp(key string) script.Stamp {
	return script.Stamp{
		NotAfter: o.books.now(key) + o.window.Milliseconds(),
		Server:   o.incarnation,
		Serial:   o.serials.Add(1),
		Floor:    o.floor.Load(),
	}
}

// saw notes a token: later ones are higher, whatever Redis has forgotten. One that no semaphore comes to is none:
// anybody may publish on our channel, and little would be left above it.
func (o *office) saw(token int64) {
	for token < mostTokens {
		old := o.floor.Load()
		if token <= old || o.floor.CompareAndSwap(old, token) {
			return
		}
	}
}

// ticket names the next request.
func (o *office) ticket() semaphore.Ticket {
	return semaphore.Ticket{Process: o.incarnation, Number: o.tickets.Add(1)}
}

// enter counts one more waiter, or says why nobody more can stand in a line of this length.
func (o *office) enter(length int) error {
	if length >= o.limits.MaxWaiters {
		return semaphore.Errorf(semaphore.CodeQueueFull, "this line is as long as --max-waiters allows: %d", o.limits.MaxWaiters)
	}
	if o.waiters.Add(1) > int64(o.limits.MaxWaitersAll) {
		o.waiters.Add(-1)
		return semaphore.Errorf(semaphore.CodeQueueFull, "all lines together are as long as they may be: %d", o.limits.MaxWaitersAll)
	}
	return nil
}
