package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// check verifies every invariant. Restore must reject any snapshot whose state would fail it.
func (s *State) check() error {
	sum, queues, due := Stats{}, 0, 0
	var err error
	s.records.Scan(func(id uint64, rec *record) bool {
		m := s.byName[rec.name]
		if m == nil || m.rec != rec || rec.id != id || id > s.lastID {
			err = fmt.Errorf("semaphore %q (%d) is not found by its name", rec.name, id)
			return false
		}
		if err = s.checkSemaphore(m); err != nil {
			err = fmt.Errorf("semaphore %q: %w", rec.name, err)
			return false
		}
		sum.add(m)
		if queued, _ := s.queues.Get(id); (queued == m) != (m.waiters != nil) {
			err = fmt.Errorf("semaphore %q is indexed wrongly in State.queues", rec.name)
			return false
		}
		if m.waiters != nil {
			queues++
		}
		if m.next != never {
			due++
		}
		return true
	})
	stats := Stats{
		Semaphores: s.stats.Semaphores, Holders: s.stats.Holders, InUse: s.stats.InUse,
		Quarantined: s.stats.Quarantined, Waiters: s.stats.Waiters, Disconnected: s.stats.Disconnected,
	}
	switch {
	case err != nil:
		return err
	case len(s.byName) != s.records.Len() || due != len(s.due):
		return fmt.Errorf("%d names and %d due, want %d and %d", len(s.byName), len(s.due), s.records.Len(), due)
	case queues != s.queues.Len():
		return fmt.Errorf("%d queues indexed, want %d", s.queues.Len(), queues)
	case stats != sum:
		return fmt.Errorf("totals %+v, want %+v", stats, sum)
	}
	for i := 1; i < len(s.sessions); i++ {
		if s.sessions[i-1].Node >= s.sessions[i].Node {
			return fmt.Errorf("sessions out of order: %v", s.sessions)
		}
	}
	return errors.Join(s.nodes.check(), s.checkAbsentees())
}

func (s *State) checkAbsentees() error {
	indexed := 0
	for key, set := range s.absent.byKey {
		if set.len() == 0 || set.check() != nil {
			return fmt.Errorf("the absentee index of %q is empty or corrupt", key)
		}
		indexed += set.len()
	}
	if indexed != s.absent.all.Len() {
		return fmt.Errorf("%d absentees indexed, want %d", indexed, s.absent.all.Len())
	}
	for _, a := range s.absent.all.Values() {
		m := s.byName[a.key]
		if m == nil || s.absent.find(a.key, a.holderID) != a || m.waiter(a.holderID) != nil || m.grants.find(a.holderID) != nil {
			return fmt.Errorf("absentee %+v has no semaphore, is not indexed, waits or holds", a)
		}
	}
	return nil
}

func (t *Stats) add(m *sem) {
	t.Semaphores++
	t.Holders += int64(m.grants.len())
	t.InUse += m.inUse
	t.Quarantined += m.quarantined
	for _, w := range m.queued() {
		t.Waiters++
		if w.disconnected() {
			t.Disconnected++
		}
	}
}

func (s *State) checkSemaphore(m *sem) error {
	if err := s.checkGrants(m); err != nil {
		return err
	}
	if err := m.checkSlots(); err != nil {
		return err
	}
	if err := s.checkQueue(m); err != nil {
		return err
	}
	if t := m.rec.settings.Value(); checkSettings(t) != nil || policyOf(t) != m.rec.policy() {
		return fmt.Errorf("settings %+v are invalid, or differ from the policy %+v", t, m.rec.policy())
	}
	if _, next := m.nextDeadline(); m.next != next {
		return fmt.Errorf("due at %d, want %d", m.next, next)
	}
	if m.next != never && (m.index < 0 || int(m.index) >= len(s.due) || s.due[m.index] != m) {
		return fmt.Errorf("not at its index among what is due")
	}
	return nil
}

func (s *State) checkGrants(m *sem) error {
	if err := m.grants.check(); err != nil {
		return fmt.Errorf("grants: %w", err)
	}
	if m.rec.grants.Len() != m.grants.len() {
		return fmt.Errorf("%d grants stored, %d found", m.rec.grants.Len(), m.grants.len())
	}
	inUse := int64(0)
	for _, g := range m.grants.heap {
		inUse += g.permits()
		stored, _ := m.rec.grants.Get(g)
		switch {
		case stored != g || m.grants.find(g.holder()) != g:
			return fmt.Errorf("grant %d is not the one stored, or not found", g.token)
		case g.token < 1 || g.token > s.lastToken || g.token > m.rec.lastToken:
			return fmt.Errorf("token %d is above the latest, %d and %d", g.token, m.rec.lastToken, s.lastToken)
		case g.permits() < 1:
			return fmt.Errorf("grant %d has no permits", g.token)
		}
	}
	if inUse != m.inUse {
		return fmt.Errorf("%d permits in use, want %d", m.inUse, inUse)
	}
	return nil
}

// checkSlots verifies that every slot is taken at most once and that the rest is free.
func (m *sem) checkSlots() error {
	var taken []semaphore.Range
	quarantinedPermits := int64(0)
	for _, g := range m.grants.heap {
		taken = append(taken, g.slots()...)
	}
	if m.rec.quarantine != nil {
		if m.rec.quarantine.Len() == 0 {
			return fmt.Errorf("an empty quarantine is kept")
		}
		m.rec.quarantine.Scan(func(q quarantined) bool {
			taken = append(taken, q.slots...)
			quarantinedPermits += width(q.slots)
			return true
		})
	}
	if quarantinedPermits != m.quarantined {
		return fmt.Errorf("%d permits in quarantine, want %d", m.quarantined, quarantinedPermits)
	}
	want := slots{}
	if !want.occupy(taken) {
		return fmt.Errorf("a slot is taken twice: %v", taken)
	}
	if got, want := m.slots.list(), want.list(); !slices.Equal(got, want) {
		return fmt.Errorf("free slots %v, want %v", got, want)
	}
	return nil
}

// list returns the free slots; the last range begins at the top.
func (s *slots) list() []semaphore.Range {
	var free []semaphore.Range
	if s.gaps != nil {
		s.gaps.Scan(func(first, last int64) bool {
			free = append(free, semaphore.Range{First: first, Last: last})
			return true
		})
	}
	return append(free, semaphore.Range{First: s.top, Last: s.top})
}

func (s *State) checkQueue(m *sem) error {
	if m.waiters == nil {
		if m.rec.queue != nil {
			return fmt.Errorf("a queue without waiters")
		}
		return nil
	}
	if err := m.waiters.check(); err != nil {
		return fmt.Errorf("waiters: %w", err)
	}
	n, disconnected := m.rec.queue.Len(), 0
	if n == 0 || n != m.waiters.len() {
		return fmt.Errorf("%d in the queue, %d found", n, m.waiters.len())
	}
	for _, w := range m.waiters.heap {
		stored, _ := m.rec.queue.Get(w.sortKey)
		if w.disconnected() {
			disconnected++
		}
		switch {
		case stored != w || m.waiter(w.holder()) != w:
			return fmt.Errorf("waiter %q is not the one stored, or not found", w.holder())
		case w.arrival > m.rec.lastArrival:
			return fmt.Errorf("arrival %d does not exist yet", w.arrival)
		case m.grants.find(w.holder()) != nil:
			return fmt.Errorf("%q both waits and holds", w.holder())
		case m.checkPermits(w.group(), w.permits) != nil:
			return fmt.Errorf("%q waits for more than the capacity", w.holder())
		}
	}
	if disconnected != m.waiters.disconnected {
		return fmt.Errorf("%d disconnected waiters, want %d", m.waiters.disconnected, disconnected)
	}
	if head := m.nextWaiter(); head != nil && m.canGrant(head.permits) {
		return fmt.Errorf("the head of the queue waits though it fits")
	}
	return nil
}

// check verifies the heap and the index.
func (c *holderSet[T]) check() error {
	for i, x := range c.heap {
		if int(*x.heapIndex()) != i {
			return fmt.Errorf("element %d has index %d", i, *x.heapIndex())
		}
		if i > 0 && x.before(c.heap[(i-1)/2]) {
			return fmt.Errorf("element %d comes before the one above it", i)
		}
	}
	if c.byHolder == nil {
		return nil
	}
	for _, x := range c.heap {
		if c.byHolder.find(x.holder()) != x {
			return fmt.Errorf("holder %q is not in the index", x.holder())
		}
	}
	if n := len(c.byHolder.byHash) + len(c.byHolder.collided); n != len(c.heap) {
		return fmt.Errorf("%d members in the index, want %d", n, len(c.heap))
	}
	return nil
}
