package fsm

import (
	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// enqueue adds a waiter at its position.
func (s *State) enqueue(m *sem, w *waiter) {
	s.updateGroup(m, w.group(), func(g *group) { g.queue.Set(w.sortKey, w) })
	s.addWaiter(m, w)
}

// addWaiter adds a waiter to its semaphore, but not to its group.
func (s *State) addWaiter(m *sem, w *waiter) {
	rec := s.mutable(m)
	w.epoch = s.epoch
	if m.waiters == nil {
		m.waiters = new(waiters)
		rec.queue = new(btree.Map[uint64, *waiter])
		s.queues.Set(rec.id, m)
	}
	rec.queue.Set(w.sortKey, w)
	m.waiters.add(w)
	s.count(m, w, 1)
}

// dequeue removes a waiter whose wait ended at the given time. The caller notifies it and serves the queue.
func (s *State) dequeue(m *sem, w *waiter, ended Time) {
	rec := s.mutable(m)
	rec.queue.Delete(w.sortKey)
	s.updateGroup(m, w.group(), func(g *group) { g.queue.Delete(w.sortKey) })
	rec.counters.waitTotal += ended.sub(w.enqueued)
	m.waiters.remove(w)
	s.count(m, w, -1)
	if rec.queue.Len() > 0 {
		return
	}
	m.waiters, rec.queue = nil, nil
	s.queues.Delete(rec.id)
	if m.unused() {
		rec.unusedSince = ended
	}
}

// count adds n to the statistics that include w.
func (s *State) count(m *sem, w *waiter, n int) {
	s.stats.Waiters += int64(n)
	if w.disconnected() {
		m.waiters.disconnected += n
		s.stats.Disconnected += int64(n)
	}
}

// updateWaiter applies change to w, or to a copy if a snapshot shares w. Holder and group must not change.
func (s *State) updateWaiter(m *sem, w *waiter, change func(w *waiter)) {
	rec := s.mutable(m)
	if w.epoch != s.epoch {
		c := *w
		c.epoch = s.epoch
		m.waiters.replace(w, &c)
		w = &c
	}
	s.count(m, w, -1)
	before := w.sortKey
	rec.queue.Delete(before)
	change(w)
	rec.queue.Set(w.sortKey, w)
	s.updateGroup(m, w.group(), func(g *group) {
		g.queue.Delete(before)
		g.queue.Set(w.sortKey, w)
	})
	s.count(m, w, 1)
	m.waiters.heap.fix(w)
}

// grantWaiters grants permits to waiters in their order, and reschedules m. It stops at the first waiter that does
// not fit, because letting smaller requests pass would starve large ones.
func (s *State) grantWaiters(m *sem) {
	for w := m.nextWaiter(); w != nil && m.canGrant(w.permits); w = m.nextWaiter() {
		s.swept++
		s.grantWaiter(m, w)
	}
	s.schedule(m)
}

// grantWaiter grants permits to a waiter. The grant of a disconnected waiter is revoked at the end of the
// grace period, unless its holder returns.
func (s *State) grantWaiter(m *sem, w *waiter) {
	s.charge(m, w.group(), w.permits)
	s.dequeue(m, w, s.now)
	g := newGrant(w.holder(), w.group(), w.owner(), w.label())
	g.ticket, g.revokeAt, g.origin = w.ticket, w.graceEnd, originQueue
	s.issue(m, g, w.permits, m.rec.leaseLength(w.lease, w.defaultLease))
	s.mutable(m).counters.grantsWaited++
	if !w.disconnected() && s.wants(w.ticket.Process) {
		granted := s.describe(g, w.ticket, false)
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
