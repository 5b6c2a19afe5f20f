package fsm

import "github.com/semserver/semserver/semaphore"

// waiter is one place in line. As with a grant, one of an older epoch is copied before it is changed.
type waiter struct {
	text         string // the holder's id, then the label
	position     uint64 // its place in line
	permits      int64
	lease        int64 // as asked for; 0: not named; persist: for ever
	defaultLease int64 // the lease where neither the request nor the semaphore names one
	enqueued     Time
	end          Time // of the wait
	graceEnd     Time // 0, or when it leaves unless adopted: its node was lost
	ticket       semaphore.Ticket
	index        int32 // in sem.waiters
	epoch        uint32
	holderSize   uint16
	generated    bool // nobody else can know the holder's id
}

func (w *waiter) holder() string     { return w.text[:w.holderSize] }
func (w *waiter) label() string      { return w.text[w.holderSize:] }
func (w *waiter) disconnected() bool { return w.graceEnd != 0 }

// deadline is when the waiter leaves without a grant.
func (w *waiter) deadline() Time {
	if w.disconnected() {
		return min(w.end, w.graceEnd)
	}
	return w.end
}

func (w *waiter) before(other *waiter) bool {
	mine, its := w.deadline(), other.deadline()
	if mine != its {
		return mine < its
	}
	return w.position < other.position
}

func (w *waiter) heapIndex() *int32 { return &w.index }

// waiters finds those who wait. Their order is record.line.
type waiters struct {
	holderSet[*waiter]
	disconnected int
}
