package fsm

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// waiter is a queued Acquire. Snapshots share it, so modify it only through State.updateWaiter.
type waiter struct {
	storedWaiter
	index int32 // in sem.waiters
	epoch uint32
}

func (w *waiter) holder() string     { return w.text[:w.holderSize] }
func (w *waiter) group() string      { return w.text[w.holderSize:][:w.groupSize] }
func (w *waiter) owner() string      { return w.text[w.holderSize:][w.groupSize:][:w.ownerSize] }
func (w *waiter) label() string      { return w.text[w.holderSize:][w.groupSize:][w.ownerSize:] }
func (w *waiter) disconnected() bool { return w.graceEnd != 0 }

func (w *waiter) setText(holder, group, owner, label string) {
	w.text = concat(holder, group, owner, label)
	w.holderSize = uint16(len(holder))
	w.groupSize = uint16(len(group))
	w.ownerSize = uint16(len(owner))
}

// deadline returns when the waiter times out.
func (w *waiter) deadline() Time {
	if w.disconnected() {
		return min(w.end, w.graceEnd)
	}
	return w.end
}

func (w *waiter) before(other *waiter) bool {
	a, b := w.deadline(), other.deadline()
	if a != b {
		return a < b
	}
	return w.sortKey < other.sortKey
}

func (w *waiter) heapIndex() *int32 { return &w.index }

// waiters indexes the waiters of a semaphore. Their order is in record.queue.
type waiters struct {
	holderSet[*waiter]
	disconnected int
}

// A queue is ordered by sort key, which is the time of arrival minus the priority, in nanoseconds. The clock
// counts microseconds, which leaves room to give the requests of one entry distinct arrivals.

// maxArrivalTime keeps arrivals within 64 bits. After 285 years on the clock, they continue as a counter.
const maxArrivalTime Time = 1 << 53

// nextArrival returns the arrival of a new request. It is offset so that any priority can be subtracted.
func (s *State) nextArrival(m *sem) uint64 {
	return max(m.rec.lastArrival+1, uint64(duration(int64(min(s.now, maxArrivalTime)))+semaphore.MaxPriority)+1)
}

// sortKeyOf applies a priority to an arrival. The result is at least 1.
func sortKeyOf(arrival uint64, priority time.Duration) uint64 {
	return arrival - min(uint64(priority), arrival-1)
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
func (m *sem) occupied(sortKey uint64) (found bool) {
	if m.waiters != nil {
		_, found = m.rec.queue.Get(sortKey)
	}
	return found
}
