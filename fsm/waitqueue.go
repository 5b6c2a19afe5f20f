package fsm

import (
	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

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

// waiter returns who waits under a holder's id, or nil.
func (m *sem) waiter(holder string) *waiter {
	if m.waiters == nil {
		return nil
	}
	return m.waiters.find(holder)
}

// enqueue takes a waiter into the line, at the place it names.
func (s *State) enqueue(m *sem, w *waiter) {
	rec := s.mutable(m)
	w.epoch = s.epoch
	if m.waiters == nil {
		m.waiters = new(waiters)
		rec.queue = new(btree.Map[uint64, *waiter])
		s.queues.Set(rec.id, m)
	}
	rec.queue.Set(w.position, w)
	m.waiters.add(w)
	s.stats.Waiters++
	s.count(m, w, 1)
}

// dequeue takes a waiter out of the line, however its wait ended. It is up to the caller to answer it,
// and to serve those behind it.
func (s *State) dequeue(m *sem, w *waiter, left Time) {
	rec := s.mutable(m)
	rec.queue.Delete(w.position)
	rec.counters.waitTotal += left.sub(w.enqueued)
	m.waiters.remove(w)
	s.stats.Waiters--
	s.count(m, w, -1)
	if rec.queue.Len() > 0 {
		return
	}
	m.waiters, rec.queue = nil, nil
	s.queues.Delete(rec.id)
	if m.unused() {
		rec.unusedSince = left
	}
}

// count keeps the numbers of orphans, and of the others by the node through which they came.
func (s *State) count(m *sem, w *waiter, n int) {
	if w.disconnected() {
		m.waiters.disconnected += n
		s.stats.Disconnected += int64(n)
	}
}

// updateWaiter changes a waiter: its fields, but not its place or holder.
func (s *State) updateWaiter(m *sem, w *waiter, change func(w *waiter)) *waiter {
	rec := s.mutable(m)
	if w.epoch != s.epoch {
		c := *w
		c.epoch = s.epoch
		m.waiters.replace(w, &c)
		rec.queue.Set(c.position, &c)
		w = &c
	}
	s.count(m, w, -1)
	change(w)
	s.count(m, w, 1)
	m.waiters.heap.fix(w)
	return w
}

// serve grants permits from the head of the queue, and reschedules m. It stops at the first waiter that does
// not fit, because letting smaller requests pass would starve large ones.
func (s *State) serve(m *sem) {
	for w := m.head(); w != nil && m.fits(w.permits); w = m.head() {
		s.swept++
		s.grantWaiter(m, w)
	}
	s.schedule(m)
}

// head returns the first waiter, or nil.
func (m *sem) head() *waiter {
	if m.waiters == nil {
		return nil
	}
	_, w, _ := m.rec.queue.Min()
	return w
}

// queued returns a copy of the queue.
func (m *sem) queued() []*waiter {
	if m.waiters == nil {
		return nil
	}
	return m.rec.queue.Values()
}

// tooLarge says that n permits are more than there will be. Capacity 0 is a pause.
func (m *sem) tooLarge(n int64) bool { return m.rec.capacity > 0 && n > m.rec.capacity }

// grantWaiter grants to a waiter. One whose node was lost cannot be told: unless it is adopted, the grant
// is given back at the end of the grace.
func (s *State) grantWaiter(m *sem, w *waiter) {
	s.dequeue(m, w, s.now)
	g := newGrant(w.holder(), w.label())
	g.ticket, g.revokeAt, g.origin = w.ticket, w.graceEnd, originQueue
	s.issue(m, g, w.permits, m.rec.leaseLength(w.lease, w.defaultLease))
	s.mutable(m).counters.grantsWaited++
	if !w.disconnected() && s.wants(w.ticket.Process) {
		s.notify(w, semaphore.Reply{Value: s.describe(g, w.ticket, false)})
	}
}

// rejectTooLarge rejects the waiters that want more permits than the capacity.
func (s *State) rejectTooLarge(m *sem) {
	for _, w := range m.queued() {
		if m.tooLarge(w.permits) {
			s.dequeue(m, w, s.now)
			s.notify(w, reject(tooMany(w.permits, m.rec.capacity)))
		}
	}
}
