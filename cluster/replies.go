package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// replier delivers results to this node's calls and waiters. Results come from the applied log, from an
// installed snapshot and, on a follower, from the leader. The first to arrive counts.
type replier struct {
	process   uint64
	batcher   *batcher
	waiters   *waiters
	followers *forward.Server
	now       func() time.Duration
	metrics   *Metrics

	// mu serializes the sources, so that a waiter is registered before its event is delivered.
	mu sync.Mutex
}

// DeliverReplies implements forward.Results.
func (r *replier) DeliverReplies(result fsm.BatchResult) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.complete(result)
}

// DeliverEvents implements forward.Results.
func (r *replier) DeliverEvents(events []fsm.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notify(events)
}

// entryApplied delivers the result of a log entry. state is the state after that entry.
func (r *replier) entryApplied(term uint64, result fsm.Result, state *fsm.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batcher.entryApplied(term, result.Batches, r.followers.Applied(result.Batches))
	for _, b := range result.Batches {
		if b.Process == r.process {
			_ = r.complete(b) // the state machine returns one reply per request
		}
	}
	r.notify(result.Events)
	if slices.Contains(result.Disconnected, r.process) {
		r.waiters.disconnected(r.expectsEvent(state))
		r.waiters.resume(r.expectsEvent(state))
	}
	if slices.Contains(result.Missing, r.process) {
		r.batcher.resend()
	}
}

// snapshotInstalled recovers the results of the entries that a snapshot has replaced.
func (r *replier) snapshotInstalled(state *fsm.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	session, _ := state.Session(r.process)
	for _, b := range r.batcher.completeBefore(session.Next) {
		var replies []semaphore.Reply
		for _, c := range b.calls {
			for _, request := range c.requests {
				replies = append(replies, lookUpReply(state, request, r.ticket(b.first+uint64(len(replies)))))
			}
		}
		r.finish(b, replies)
	}
	r.waiters.resume(r.expectsEvent(state))
}

// lookUpReply reconstructs the reply to an applied request. Sessions store no replies, so only a grant or a
// place in a queue can be found. A wait whose outcome is open counts as queued, and is then resumed.
func lookUpReply(state *fsm.State, request semaphore.Request, ticket semaphore.Ticket) semaphore.Reply {
	queued := semaphore.Reply{Value: fsm.Queued{}}
	switch q := request.(type) {
	case fsm.Resume:
		return queued
	case semaphore.Acquire:
		if reply, found, disconnected := state.Lookup(q.Key, q.Holder, ticket); disconnected {
			return queued
		} else if found {
			return reply
		}
	}
	return semaphore.Reply{Err: uncertain(request)}
}

// expectsEvent selects the waiters that are queued and connected, and so will get an event.
func (r *replier) expectsEvent(state *fsm.State) waiterFilter {
	session, _ := state.Session(r.process)
	return func(a semaphore.Acquire, t semaphore.Ticket) bool {
		if t.Number >= session.Next { // the leader's replies are ahead of this node's log
			return true
		}
		reply, _, disconnected := state.Lookup(a.Key, a.Holder, t)
		_, queued := reply.Value.(fsm.Queued)
		return queued && !disconnected
	}
}

func (r *replier) notify(events []fsm.Event) {
	for _, e := range events {
		if e.Ticket.Process == r.process {
			r.waiters.notify(e)
		}
	}
}

func (r *replier) complete(result fsm.BatchResult) error {
	b, err := r.batcher.complete(result)
	if b != nil {
		r.metrics.commit.Observe((r.now() - b.created).Seconds())
		r.finish(b, result.Replies)
	}
	return err
}

// finish distributes the replies of a batch among its calls.
func (r *replier) finish(b *batch, replies []semaphore.Reply) {
	first := b.first
	for _, c := range b.calls {
		n := len(c.requests)
		switch {
		case c.hasCaller():
			r.reply(c, first, replies[:n:n])
		case c.err != nil:
			r.undo(c, first, replies[:n])
		default:
			if resume, ok := c.requests[0].(fsm.Resume); ok {
				r.waiters.resumed(resume.Ticket, replies[0])
			}
		}
		first, replies = first+uint64(n), replies[n:]
	}
}

// reply registers the requests that were queued, and wakes the caller.
func (r *replier) reply(c *call, first uint64, replies []semaphore.Reply) {
	for i := range replies {
		if _, queued := replies[i].Value.(fsm.Queued); queued {
			a := c.requests[i].(semaphore.Acquire)
			replies[i].Value = r.waiters.add(r.ticket(first+uint64(i)), a, c.started+a.Wait)
		}
	}
	c.replies = replies
	c.done <- struct{}{}
}

// undo schedules the release of the grants and places that a call got after its client got UNCERTAIN.
func (r *replier) undo(c *call, first uint64, replies []semaphore.Reply) {
	for i, reply := range replies {
		switch v := reply.Value.(type) {
		case *semaphore.Grant:
			r.waiters.revokeLater(c.requests[i].Semaphore(), v)
		case fsm.Queued:
			r.waiters.addAbandoned(r.ticket(first+uint64(i)), c.requests[i].(semaphore.Acquire))
		}
	}
}

func (r *replier) ticket(number uint64) semaphore.Ticket {
	return semaphore.Ticket{Process: r.process, Number: number}
}
