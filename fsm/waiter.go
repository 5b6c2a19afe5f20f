package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// waiter is a queued Acquire. Snapshots share it, so modify it only through State.updateWaiter.
type waiter struct {
	storedWaiter
	index int32  // in sem.waiters
	epoch uint32 // see State.epoch
}

func (w *waiter) holder() string { return w.text[:w.holderSize] }
func (w *waiter) group() string  { return w.text[w.holderSize:][:w.groupSize] }
func (w *waiter) owner() string  { return w.text[w.holderSize:][w.groupSize:][:w.ownerSize] }
func (w *waiter) label() string  { return w.text[w.holderSize:][w.groupSize:][w.ownerSize:] }

func (w *waiter) setText(holder, group, owner, label string) {
	w.text = concat(holder, group, owner, label)
	w.holderSize = uint16(len(holder))
	w.groupSize = uint16(len(group))
	w.ownerSize = uint16(len(owner))
}

// disconnected reports whether the waiter's node was lost.
func (w *waiter) disconnected() bool { return w.graceEnd != 0 }

// deadline returns when the waiter times out.
func (w *waiter) deadline() Time {
	if w.disconnected() {
		return min(w.end, w.graceEnd)
	}
	return w.end
}

// before orders waiters by deadline, not by their place in the queue.
func (w *waiter) before(other *waiter) bool {
	if w.deadline() != other.deadline() {
		return w.deadline() < other.deadline()
	}
	return w.sortKey < other.sortKey
}

func (w *waiter) heapIndex() *int32 { return &w.index }

// waiters indexes the waiters of a semaphore. Their order is in record.queue.
type waiters struct {
	holderSet[*waiter]
	disconnected int // how many of the waiters are disconnected
}

// A queue is ordered by sort key, which is the arrival minus the priority. So a priority is a head start, and a
// waiter that has waited for longer than that is never passed. testdata/priorities.txt has examples.
//
// An arrival is the time of the request in nanoseconds. The clock counts only microseconds, which leaves room to
// give the requests of one entry distinct arrivals.

// maxArrivalTime keeps arrivals within 64 bits. After 285 years on the clock, they continue as a counter.
const maxArrivalTime Time = 1 << 53

// nextArrival returns the arrival of a new request.
func (s *State) nextArrival(m *sem) uint64 {
	now := uint64(min(s.now, maxArrivalTime)) * uint64(time.Microsecond)

	// The offset lets any priority be subtracted, even while the clock is near 0.
	const offset = uint64(semaphore.MaxPriority) + 1
	return max(now+offset, m.rec.lastArrival+1)
}

// sortKeyOf applies a priority to an arrival. The result is at least 1, because the cursor 0 starts a listing.
func sortKeyOf(arrival uint64, priority time.Duration) uint64 {
	if arrival <= uint64(priority) {
		return 1
	}
	return arrival - uint64(priority)
}

// vacantSortKey is like sortKeyOf, but places the request behind the waiters that it ties with.
func (m *sem) vacantSortKey(arrival uint64, priority time.Duration) uint64 {
	sortKey := sortKeyOf(arrival, priority)
	for m.occupied(sortKey) {
		sortKey++
	}
	return sortKey
}

// occupied reports whether a waiter has this sort key.
func (m *sem) occupied(sortKey uint64) bool {
	if m.waiters == nil {
		return false
	}
	_, found := m.rec.queue.Get(sortKey)
	return found
}
