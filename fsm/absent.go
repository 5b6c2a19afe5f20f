package fsm

import (
	"strings"

	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// absentee is the queue position of a client that hung up. Unlike the waiter of a lost node (disconnect.go), it
// is known to be gone, so it is not in the queue and delays no other waiter.
//
// Snapshots share it. Only index changes, which they do not read.
type absentee struct {
	key, holderID string
	position      uint64
	until         Time
	order         uint64 // key in absentees.all
	index         int32  // in absentees.byKey
}

func (a *absentee) holder() string              { return a.holderID }
func (a *absentee) before(other *absentee) bool { return a.order < other.order }
func (a *absentee) heapIndex() *int32           { return &a.index }

// absentees holds the absentees of all semaphores, so that a semaphore without any needs no memory for them.
type absentees struct {
	all   btree.Map[uint64, *absentee] // in the order of hang-up, which is also the order of expiry
	byKey map[string]*holderSet[*absentee]
	added uint64
}

func (as *absentees) add(a *absentee) {
	as.added++
	a.order = as.added
	as.all.Set(a.order, a)
	if as.byKey[a.key] == nil {
		as.byKey[a.key] = new(holderSet[*absentee])
	}
	as.byKey[a.key].add(a)
}

// find returns the absentee of a holder, or nil.
func (as *absentees) find(key, holder string) *absentee {
	if set := as.byKey[key]; set != nil {
		return set.find(holder)
	}
	return nil
}

// remove removes a and returns its position. It returns 0 if a is nil.
func (as *absentees) remove(a *absentee) (position uint64) {
	if a == nil {
		return 0
	}
	as.all.Delete(a.order)
	set := as.byKey[a.key]
	if set.remove(a); set.len() == 0 {
		delete(as.byKey, a.key)
	}
	return a.position
}

func (as *absentees) oldest() *absentee {
	_, a, _ := as.all.Min()
	return a
}

// expire removes the absentees whose time is up. That notifies no client, so it needs no entry of its own.
func (as *absentees) expire(now Time) {
	for a := as.oldest(); a != nil && a.until <= now; a = as.oldest() {
		as.remove(a)
	}
}

// trim removes the oldest absentees of a semaphore until at most n remain. n must not be negative.
func (as *absentees) trim(key string, n int) {
	for set := as.byKey[key]; set != nil && set.len() > n; {
		as.remove(set.first())
	}
}

// keepPosition makes a holder absent. It ignores a position that m has never assigned, such as 0.
func (s *State) keepPosition(m *sem, holder string, position uint64) {
	if s.version >= versionPositions && 0 < position && position <= m.rec.enqueued {
		until := s.now.add(micros(semaphore.HangUpGrace))
		s.absent.add(&absentee{key: m.rec.name, holderID: strings.Clone(holder), position: position, until: until})
	}
}

// evictAbsentees keeps waiters and absentees together within the queue limits, after a waiter is added to m.
func (s *State) evictAbsentees(m *sem) {
	s.absent.trim(m.rec.name, s.limits.MaxWaiters-m.waiters.len())
	for s.absent.all.Len() > s.limits.MaxWaitersAll-int(s.stats.Waiters) {
		s.absent.remove(s.absent.oldest())
	}
}
