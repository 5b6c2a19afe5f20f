package fsm

import (
	"github.com/tidwall/btree"

	"github.com/semserver/semserver/semaphore"
)

// Result is the outcome of applying an entry. The caller should handle the fields in the order of their declaration.
// For example, a wait can begin in Batches and end in Events of the same entry.
type Result struct {
	Stale        bool                   // the entry was proposed in another term and changed nothing
	TermStart    *TermStart             // set if the entry is a term start
	Disconnected []uint64               // processes that were declared lost or replaced
	Batches      []BatchResult          // the executed batches of the processes that Apply's argument wanted selects
	Missing      []uint64               // processes whose batch was skipped, because an earlier batch or their session is missing
	Events       []Event                // the waits that ended, for the same processes as Batches
	Dropped      []*DroppedQueue        // more waits that ended, of all processes
	Expired      []semaphore.Expiry     // the leases that ended while they were held
	Changes      []semaphore.Change     // what operators and the clients' capacities have done, through any process
	Tallies      []semaphore.GroupTally // what groups have used; valid until the next Apply, and the names point into the entry
	ShortIdle    bool                   // a new semaphore got semaphore.CrowdedIdle instead of Limits.DefaultIdle
	Wall         int64                  // the leader's wall clock, in Unix microseconds
}

// BatchResult holds the replies to a batch. Replies[i] answers the ticket {Process, First+i}.
type BatchResult struct {
	Process uint64
	First   uint64
	Replies []semaphore.Reply
}

// DroppedQueue has waiters that were too many to report in Result.Events: those of a deleted semaphore, or all that a
// restore has removed. They are no longer part of the state, so the caller can go through them at its own pace, and in
// another goroutine than Apply's.
type DroppedQueue struct {
	semaphores btree.Map[uint64, *semState] // by ID; each has waiters
	losses     []loss                       // when the waiters were dropped
	reason     *semaphore.Error

	// Next continues in the first semaphore from this ID on, after this sort key.
	semaphoreID uint64
	sortKey     uint64
}

// Next goes through a page of waiters, and returns the events for those of one process. It must not be called again
// after it has returned more == false.
func (q *DroppedQueue) Next(process uint64) (events []Event, more bool) {
	room := semaphore.MaxCount
	q.semaphores.Ascend(q.semaphoreID, func(id uint64, sem *semState) bool {
		page, next := pageOf(sem.rec.queue, q.sortKey, min(room, sem.rec.queue.Len()))
		for _, w := range page {
			connected := graceEndOf(w, q.losses) == 0
			if connected && w.ticket.Process == process {
				events = append(events, Event{w.ticket, reject(q.reason)})
			}
		}

		q.semaphoreID = id
		q.sortKey = next
		if next == 0 {
			q.semaphoreID++
		}
		room -= len(page)
		return room > 0
	})

	lastID, _, _ := q.semaphores.Max()
	return events, q.semaphoreID <= lastID
}

// wants reports whether the caller of Apply wants the replies and events of a process.
func (s *State) wants(process uint64) bool { return s.wanted != nil && s.wanted(process) }

// wantsEvent reports whether the end of a wait is reported. A disconnected waiter gets no event; its node learns
// the outcome from Resume.
func (s *State) wantsEvent(w *waiter) bool {
	return graceEndOf(w, s.losses) == 0 && s.wants(w.ticket.Process)
}

// notify reports the end of a wait.
func (s *State) notify(w *waiter, reply semaphore.Reply) {
	if s.wantsEvent(w) {
		s.result.Events = append(s.result.Events, Event{w.ticket, reply})
	}
}

// describeExpiry returns the item of Result.Expired for a grant that ends while it is held.
func (s *State) describeExpiry(sem *semState, g *grant) semaphore.Expiry {
	ended := min(s.now, g.end)
	return semaphore.Expiry{
		Key:     sem.rec.name,
		Holder:  g.holder(),
		Token:   g.token,
		Permits: g.permits(),
		Held:    duration(ended.sub(g.granted)),
		Label:   g.label(),
		Group:   g.group(),
	}
}

// yes and no are the replies 1 and 0.
func yes() semaphore.Reply { return semaphore.Reply{Value: semaphore.Number(1)} }
func no() semaphore.Reply  { return semaphore.Reply{Value: semaphore.Number(0)} }

func reject(err *semaphore.Error) semaphore.Reply { return semaphore.Reply{Err: err} }

// describe returns g as the reply to the request with the given ticket.
func (s *State) describe(sem *semState, g *grant, ticket semaphore.Ticket) *semaphore.Grant {
	return &semaphore.Grant{
		Holder:   g.holder(),
		Token:    g.token,
		Slots:    g.slots(),
		Lease:    remaining(g.end, s.now),
		Reason:   sem.rec.leaseReason(g.granted, g.end, g.length),
		Reissued: g.origin == originReissue && g.answers(ticket),
		Ticket:   ticket,

		OperatorCapacity: sem.operatorCapacity(),
	}
}
