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
	schedulerBytes   = 1024 // includes the group ""
	groupBytes       = 512
	grantBytes       = 208
	quarantinedBytes = 128 // less than grantBytes, because an expired grant turns into this
	startBytes       = 96

	// rangeBytes is the size of a range of slots, whether it is taken or a gap. A grant splits at most one gap, so it
	// adds at most one range to that total, however scattered its slots are. Freeing slots never adds one.
	rangeBytes = 32

	// waiterBytes reserves everything that the waiter's grant will add. An absentee counts the same, so that it can
	// return to the queue.
	waiterBytes = grantBytes + rangeBytes + startBytes
)

func sizeOfSemaphore(name string) int64 { return semaphoreBytes + int64(len(name)) }

func sizeOfGroup(name string) int64 {
	if name == "" {
		return 0
	}
	return groupBytes + int64(len(name))
}

func (g *grant) size() int64 { return grantBytes + int64(len(g.text)+rangeBytes*len(g.slots())) }

func (q quarantined) size() int64 {
	return quarantinedBytes + int64(len(q.group)+rangeBytes*len(q.slots))
}

func (w *waiter) size() int64 { return waiterBytes + int64(len(w.text)) }

func (a *absentee) size() int64 {
	return waiterBytes + int64(len(a.holderID)+len(a.group)+len(a.owner))
}

// sizeOfRequest returns the size of req as a waiter, which is at least what it adds as a grant.
func sizeOfRequest(req *semaphore.Acquire) int64 {
	return waiterBytes + int64(len(req.Holder)+len(req.Group)+len(req.Owner)+len(req.Label))
}

// sizeOfGaps returns the size of the free ranges below the highest slot in use.
func (s *slots) sizeOfGaps() int64 {
	if s.gaps == nil {
		return 0
	}
	return rangeBytes * int64(s.gaps.Len())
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

// growthForGroup returns the bytes that sem needs to have a group. sem is nil if it does not exist yet.
func growthForGroup(sem *semState, name string) int64 {
	if name == "" {
		return 0
	}
	if sem == nil || sem.rec.scheduler == nil {
		return schedulerBytes + sizeOfGroup(name)
	}
	if sem.rec.scheduler.byName.get(name) == nil {
		return sizeOfGroup(name)
	}
	return 0
}

// countMemory adds delta bytes to the size of sem and of the state.
func (s *State) countMemory(sem *semState, delta int64) {
	sem.memory += delta
	s.stats.Memory += delta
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

// checkRetryMemory is checkMemory for the request of a holder that is already in the state. growth is how much larger
// the holder would become, and oldLabel is the label that it has now.
//
// A retry must succeed when the state is full. But its label can be longer, because the default label is the address of
// the connection. If the new label does not fit, checkRetryMemory therefore changes req to keep the old one.
func (s *State) checkRetryMemory(req *semaphore.Acquire, growth int64, oldLabel string) *semaphore.Error {
	if s.hasRoom(growth) {
		return nil
	}
	growth -= int64(len(req.Label) - len(oldLabel))
	req.Label = oldLabel
	return s.checkMemory(growth)
}

// checkHolderMemory is checkMemory for a request that is about to be granted or queued. absent may be nil.
func (s *State) checkHolderMemory(sem *semState, req *semaphore.Acquire, absent *absentee) *semaphore.Error {
	growth := sizeOfRequest(req) + growthForGroup(sem, req.Group)
	if absent == nil {
		return s.checkMemory(growth)
	}
	return s.checkRetryMemory(req, growth-absent.size(), "") // an absentee has no label
}
