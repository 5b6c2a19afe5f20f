package fsm

import "github.com/semserver/semserver/semaphore"

// The state has a quota, Limits.MaxMemory, which works like Redis's maxmemory with noeviction. All nodes must reject
// the same requests, so the size of the state is computed by a formula and never read from the heap: each item counts
// a fixed number of bytes plus the length of its texts.
//
// Invariant: only a request that has passed checkMemory raises the count. So releases, expiries and grants to waiters
// need no check, and the count never exceeds the highest quota in the log.
//
// The constants include an item's share of the indexes. TestCountedMemoryIsCloseToTheHeap compares them with the heap.
const (
	semaphoreBytes   = 768
	schedulerBytes   = 1536 // includes the group ""
	groupBytes       = 768
	grantBytes       = 224
	quarantinedBytes = 128 // less than grantBytes, because an expired grant turns into this
	costBytes        = 32  // for a grant whose cost is not 1

	// rangeBytes is the size of a range of slots, whether it is taken or a gap. A grant splits at most one gap, so it
	// adds at most one range to that total, however scattered its slots are. Freeing slots never adds one.
	rangeBytes = 32

	// waiterBytes reserves everything that the waiter's grant will add. It also includes what the client's node keeps
	// outside the state, because a single node can have all waiters.
	waiterBytes        = grantBytes + rangeBytes + costBytes + waitingClientBytes
	waitingClientBytes = 752
)

func sizeOfSemaphore(name string) int64 { return semaphoreBytes + int64(len(name)) }

// ownSize returns the size of sem without its grants, waiters, quarantine and named groups.
func (sem *semState) ownSize() int64 {
	if sem.rec.scheduler == nil {
		return sizeOfSemaphore(sem.rec.name)
	}
	return sizeOfSemaphore(sem.rec.name) + schedulerBytes
}

func sizeOfGroup(name string) int64 {
	if name == "" {
		return 0
	}
	return groupBytes + int64(len(name))
}

func sizeOfCost(cost int64) int64 {
	if cost == 1 {
		return 0
	}
	return costBytes
}

func (g *grant) size() int64 {
	return grantBytes + sizeOfCost(g.cost()) + int64(len(g.text)+rangeBytes*len(g.slots()))
}

func (q quarantined) size() int64 {
	return quarantinedBytes + int64(len(q.group)+rangeBytes*len(q.slots))
}

// sizeOfWait returns the size of a waiter for the semaphore key, whose texts have this length. The client's node has a
// second copy of the texts. It also has the key in the request, and again in the log entry that cancels the wait.
func sizeOfWait(key string, textLength int) int64 { return waiterBytes + 2*int64(len(key)+textLength) }

func (w *waiter) size(key string) int64 { return sizeOfWait(key, len(w.text)) }

// size counts an absentee like a waiter, so that it can always return to the queue.
func (a *absentee) size() int64 { return sizeOfWait(a.key, len(a.holderID)+len(a.group)+len(a.owner)) }

// textLength returns the length of the texts that a grant or a waiter stores for req.
func textLength(req *semaphore.Acquire) int {
	return len(req.Holder) + len(req.Group) + len(req.Owner) + len(req.Label)
}

// sizeOfGaps returns the size of the free ranges below the highest slot in use.
func (s *slots) sizeOfGaps() int64 {
	if s.gaps == nil {
		return 0
	}
	return rangeBytes * int64(s.gaps.Len())
}

// fillsLowestGap reports whether taking n slots would turn exactly one gap into a taken range.
func (s *slots) fillsLowestGap(n int64) bool {
	if s.gaps == nil {
		return false
	}
	first, last, _ := s.gaps.Min()
	return last-first+1 == n
}

// growthForScheduler returns the bytes that sem needs to get a scheduler. sem is nil if it does not exist yet.
func growthForScheduler(sem *semState) int64 {
	if sem != nil && sem.rec.scheduler != nil {
		return 0
	}
	return schedulerBytes
}

// growthForSettings returns the bytes that sem needs to enforce these settings. sem is nil if it does not exist yet.
func growthForSettings(sem *semState, settings semaphore.Settings) int64 {
	if policyOf(settings) == (policy{}) {
		return 0
	}
	return growthForScheduler(sem)
}

// growthForGroup returns the bytes that sem needs to have a group.
func growthForGroup(sem *semState, name string) int64 {
	if name == "" || sem.findGroup(name) != nil {
		return 0
	}
	return growthForScheduler(sem) + sizeOfGroup(name)
}

// growthForGrant returns the most that granting req adds.
func growthForGrant(sem *semState, req *semaphore.Acquire) int64 {
	growth := grantBytes + sizeOfCost(costOf(req)) + int64(textLength(req)) + growthForGroup(sem, req.Group)

	// Be exact if the grant takes the place of one that was released. In a full state, nothing else is free.
	if !sem.slots.fillsLowestGap(req.Permits) {
		growth += rangeBytes
	}
	return growth
}

// growthForWait returns what queueing req adds.
func growthForWait(sem *semState, req *semaphore.Acquire) int64 {
	return sizeOfWait(req.Key, textLength(req)) + growthForGroup(sem, req.Group)
}

// countMemory adds delta bytes to the size of sem and of the state.
func (s *State) countMemory(sem *semState, delta int64) {
	sem.memory += delta
	s.stats.Memory += delta
}

// countOwnMemory is like countMemory, for bytes that belong to sem.ownSize. They also count in Stats.SemaphoreMemory.
func (s *State) countOwnMemory(sem *semState, delta int64) {
	s.countMemory(sem, delta)
	s.stats.SemaphoreMemory += delta
}

// crowded reports whether the semaphores take at least half of Limits.MaxMemory or of Limits.MaxSemaphores. The memory
// of holders and waiters does not count, so that one long queue does not give other semaphores a short idle time.
func (s *State) crowded() bool {
	if s.limits.MaxMemory > 0 && 2*s.stats.SemaphoreMemory >= s.limits.MaxMemory {
		return true
	}
	return 2*s.stats.Semaphores >= int64(s.limits.MaxSemaphores)
}

// hasRoom reports whether the state may grow by that many bytes. A change that adds nothing is always allowed, even if
// the operator has lowered the quota below the size of the state.
func (s *State) hasRoom(growth int64) bool {
	if growth <= 0 || s.limits.MaxMemory == 0 {
		return true
	}
	return s.stats.Memory+growth <= s.limits.MaxMemory
}

// checkMemory rejects a request that would take the state above the quota.
func (s *State) checkMemory(growth int64) *semaphore.Error {
	if s.hasRoom(growth) {
		return nil
	}
	return semaphore.ErrOutOfMemory
}

// checkRetryMemory is checkMemory for the request of a holder that is already in the state. oldLabel is the label that
// the holder has now, and growth computes how much req would add.
//
// A retry must succeed when the state is full. But its label can be longer, because the default label is the address of
// the connection. If the new label does not fit, checkRetryMemory therefore changes req to keep the old one.
func (s *State) checkRetryMemory(req *semaphore.Acquire, oldLabel string, growth func() int64) *semaphore.Error {
	if s.hasRoom(growth()) {
		return nil
	}
	req.Label = oldLabel
	return s.checkMemory(growth())
}

// checkHolderMemory is checkMemory for a holder that neither holds nor waits. absent may be nil.
func (s *State) checkHolderMemory(req *semaphore.Acquire, absent *absentee, growth func() int64) *semaphore.Error {
	if absent == nil {
		return s.checkMemory(growth())
	}
	const oldLabel = "" // an absentee has none
	return s.checkRetryMemory(req, oldLabel, func() int64 { return growth() - absent.size() })
}
