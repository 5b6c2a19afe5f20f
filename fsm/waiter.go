package fsm

import (
	"sort"
	"time"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/internal/heap"
	"github.com/semserver/semserver/semaphore"
)

// waiter is a queued Acquire. Snapshots share it, so modify it only through State.updateWaiter.
type waiter struct {
	storedWaiter
	index    int32  // its heap index in semState.waiters
	ageIndex int32  // its index in waiters.byAge
	epoch    uint32 // see State.epoch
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

// disconnected reports whether the waiter is marked as one of a lost node. See graceEndOf.
func (w *waiter) disconnected() bool { return w.graceEnd != 0 }

// deadline returns when the waiter times out.
func (w *waiter) deadline() Time {
	if w.disconnected() {
		return min(w.end, w.graceEnd)
	}
	return w.end
}

// Before orders waiters by deadline, not by their place in the queue.
func (w *waiter) Before(other *waiter) bool {
	if w.deadline() != other.deadline() {
		return w.deadline() < other.deadline()
	}
	return w.sortKey < other.sortKey
}

func (w *waiter) HeapIndex() *int32 { return &w.index }

// agedWaiter orders waiters by the time at which they were queued.
type agedWaiter struct{ waiter *waiter }

func (a agedWaiter) Before(other agedWaiter) bool {
	if a.waiter.enqueued != other.waiter.enqueued {
		return a.waiter.enqueued < other.waiter.enqueued
	}
	return a.waiter.arrival < other.waiter.arrival
}

func (a agedWaiter) HeapIndex() *int32 { return &a.waiter.ageIndex }

// waiters indexes the waiters of a semaphore by holder, by deadline and by age. The order of the queue is in record.queue.
type waiters struct {
	holderSet[*waiter]
	// byAge finds the oldest waiter, which priorities can put anywhere in the queue.
	// Invariant: it has the members of holderSet.
	byAge        heap.Heap[agedWaiter]
	disconnected int // how many of the waiters are disconnected
}

func (ws *waiters) add(w *waiter) {
	ws.holderSet.add(w)
	ws.byAge.Push(agedWaiter{w})
}

func (ws *waiters) remove(w *waiter) {
	ws.holderSet.remove(w)
	ws.byAge.Remove(agedWaiter{w})
}

// replace replaces w by its copy.
func (ws *waiters) replace(w, copied *waiter) {
	ws.holderSet.replace(w, copied)
	ws.byAge.Replace(agedWaiter{w}, agedWaiter{copied})
}

// oldest returns the waiter that has waited longest. There must be one.
func (ws *waiters) oldest() *waiter { return ws.byAge[0].waiter }

// A queue is ordered by sort key, which is a request's arrival minus its priority. So a priority is a head start: a
// request with a priority of 10 s overtakes only those that came less than 10 s before it, not counting their own
// priorities. testdata/priorities.txt has examples.
//
// An arrival is the time of the request in nanoseconds, and is unique within a semaphore. The clock counts only
// microseconds, so the requests of one entry get consecutive nanoseconds.

// maxArrivalTime keeps arrivals within 64 bits. If the clock passes it, after 285 years, each arrival is the previous
// one plus 1.
const maxArrivalTime Time = 1 << 53

// nextArrival returns the arrival of a new request.
func (s *State) nextArrival(sem *semState) uint64 {
	now := uint64(min(s.now, maxArrivalTime)) * uint64(time.Microsecond)

	// The offset lets any priority be subtracted, even while the clock is near 0.
	const offset = uint64(semaphore.MaxPriority) + 1
	return max(now+offset, sem.rec.lastArrival+1)
}

// sortKeyOf applies a priority to an arrival. The result is at least 1, because sort keys are also the cursors of
// SEM.WAITERS, where 0 means the first page.
func sortKeyOf(arrival uint64, priority time.Duration) uint64 {
	if arrival <= uint64(priority) {
		return 1
	}
	return arrival - uint64(priority)
}

// vacantSortKey is like sortKeyOf, but if a waiter already has that key, it returns the next higher one that is free.
func (sem *semState) vacantSortKey(arrival uint64, priority time.Duration) uint64 {
	sortKey := sortKeyOf(arrival, priority)
	if !sem.occupied(sortKey) {
		return sortKey
	}

	// Each tie makes a run of consecutive keys longer, so trying the keys one by one could take the whole queue. Search
	// for the first waiter whose key is not consecutive instead.
	queue := sem.rec.queue
	start := countAhead(queue, sortKey)
	length := sort.Search(queue.Len()-start, func(i int) bool {
		key, _, _ := queue.GetAt(start + i)
		return key > sortKey+uint64(i)
	})
	return sortKey + uint64(length)
}

// countAhead returns the number of waiters with a lower sort key.
func countAhead(queue *btree.Map[uint64, *waiter], sortKey uint64) int {
	// The B-tree can find the item at an index, but not the index of an item.
	return sort.Search(queue.Len(), func(i int) bool {
		key, _, _ := queue.GetAt(i)
		return key >= sortKey
	})
}

// occupied reports whether a waiter has this sort key.
func (sem *semState) occupied(sortKey uint64) bool {
	if sem.waiters == nil {
		return false
	}
	_, found := sem.rec.queue.Get(sortKey)
	return found
}
