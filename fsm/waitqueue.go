package fsm

import (
	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// enqueue adds a waiter to its group and its semaphore.
func (s *State) enqueue(m *sem, w *waiter) {
	// Update the group first. That may create the scheduler, which puts all existing waiters of m into the group "".
	s.updateGroup(m, w.group(), func(g *group) { g.queue.Set(w.sortKey, w) })
	s.addWaiter(m, w)
}

// addWaiter adds a waiter to its semaphore, but not to its group.
func (s *State) addWaiter(m *sem, w *waiter) {
	rec := s.mutable(m)
	if m.waiters == nil {
		m.waiters = new(waiters)
		rec.queue = new(btree.Map[uint64, *waiter])
		s.queues.Set(rec.id, m)
	}
	w.epoch = s.epoch
	rec.queue.Set(w.sortKey, w)
	m.waiters.add(w)
	s.countWaiter(m, w, +1)
}

// dequeue removes a waiter whose wait ended at the given time. The caller notifies it and serves the queue.
func (s *State) dequeue(m *sem, w *waiter, ended Time) {
	rec := s.mutable(m)
	rec.queue.Delete(w.sortKey)
	s.updateGroup(m, w.group(), func(g *group) { g.queue.Delete(w.sortKey) })
	m.waiters.remove(w)
	s.countWaiter(m, w, -1)
	rec.counters.waitTotal += ended.sub(w.enqueued)

	if rec.queue.Len() == 0 {
		m.waiters = nil
		rec.queue = nil
		s.queues.Delete(rec.id)
	}
	if m.unused() {
		rec.unusedSince = ended
	}
}

// countWaiter adds delta to the statistics that include w.
func (s *State) countWaiter(m *sem, w *waiter, delta int) {
	s.stats.Waiters += int64(delta)
	if w.disconnected() {
		m.waiters.disconnected += delta
		s.stats.Disconnected += int64(delta)
	}
}

// updateWaiter applies change to w, or to a copy if a snapshot may share w. Holder and group must not change.
func (s *State) updateWaiter(m *sem, w *waiter, change func(w *waiter)) {
	rec := s.mutable(m)
	if w.epoch != s.epoch {
		copied := *w
		copied.epoch = s.epoch
		m.waiters.replace(w, &copied)
		w = &copied
	}

	// The change can affect the sort key and the statistics, so take the waiter out and put it back.
	oldKey := w.sortKey
	rec.queue.Delete(oldKey)
	s.countWaiter(m, w, -1)
	change(w)
	s.countWaiter(m, w, +1)
	rec.queue.Set(w.sortKey, w)
	m.waiters.heap.fix(w)

	// Delete and insert in one update, or the group could be empty in between and lose its turn.
	s.updateGroup(m, w.group(), func(g *group) {
		g.queue.Delete(oldKey)
		g.queue.Set(w.sortKey, w)
	})
}

// grantWaiters serves the queue: it grants permits to waiters in their order, and reschedules m. Call it after any
// change that frees permits or changes which waiter is next.
func (s *State) grantWaiters(m *sem) {
	for {
		// Stop at the first waiter that does not fit. Letting smaller requests pass would starve large ones.
		w := m.nextWaiter()
		if w == nil || !m.canGrant(w.permits) {
			break
		}
		s.grantWaiter(m, w)
		s.swept++
	}
	s.schedule(m)
}

func (s *State) grantWaiter(m *sem, w *waiter) {
	s.charge(m, w.group(), w.permits)
	s.dequeue(m, w, s.now)

	g := newGrant(w.holder(), w.group(), w.owner(), w.label())
	g.ticket = w.ticket
	g.origin = originQueue
	g.revokeAt = w.graceEnd // a disconnected waiter must return in time to keep the grant
	s.issue(m, g, w.permits, m.rec.leaseLength(w.lease, w.defaultLease))
	s.mutable(m).counters.grantsWaited++

	if s.wantsEvent(w) {
		granted := s.describe(g, w.ticket)
		granted.Arrival = w.arrival
		s.notify(w, semaphore.Reply{Value: granted})
	}
}

// rejectTooLarge rejects those of the given waiters that can no longer be granted.
func (s *State) rejectTooLarge(m *sem, waiters []*waiter) {
	for _, w := range waiters {
		if err := m.checkPermits(w.group(), w.permits); err != nil {
			s.dequeue(m, w, s.now)
			s.notify(w, reject(err))
		}
	}
}
