package fsm

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// Result is the outcome of applying an entry. Its fields are in the order in which to handle them.
type Result struct {
	Stale        bool          // the entry was proposed in another term and changed nothing
	TermStart    *TermStart    // set if the entry is a term start
	Disconnected []uint64      // processes that were declared lost or replaced
	Batches      []BatchResult // the executed batches of wanted processes
	Missing      []uint64      // processes with a batch that was refused because of a gap or a missing session
	Events       []Event       // the waits of wanted processes that ended
}

// BatchResult is the replies to one section of a batch: Replies[i] answers ticket First+i.
type BatchResult struct {
	Process, First uint64
	Replies        []semaphore.Reply
}

// Queued is the value of the reply to an Acquire that joined the line; its end comes as an Event.
type Queued struct{}

// Event is the answer to a request that stood in line.
type Event struct {
	Ticket semaphore.Ticket
	Reply  semaphore.Reply
}

// maxWall is the latest wall clock that is believed. Beyond it (the year 2112) the clock is broken,
// and tokens would leave too little room below 2^53.
const maxWall = 1 << 52

// Apply executes an entry that Raft committed in the given term. An entry that was built for another term is
// stale, because its clock comes from a leadership that has ended.
//
// wanted selects the processes whose replies and events are computed; nil selects none. It has no effect on
// the state. Apply does not retain data.
//
// An error means that the entry is corrupt or has an unsupported version. The State must not be used afterwards.
func (s *State) Apply(data []byte, term uint64, wanted func(process uint64) bool) (Result, error) {
	e, err := decodeEntry(data)
	if err != nil {
		return Result{}, fmt.Errorf("fsm: entry: %w", err)
	}
	if e.term != term {
		return Result{Stale: true}, nil
	}
	s.version = max(s.version, e.version)
	result := Result{TermStart: e.start}
	if e.start != nil {
		s.openSession(e.start.Node, e.start.Process, e.start.Grace, &result)
		return result, nil
	}

	s.now, s.wall, s.wanted = max(s.now, min(e.clock, never-1)), e.wall, wanted
	if s.wall > maxWall {
		s.wall = 0
	}
	for _, c := range e.changes {
		s.changeSession(c, &result)
	}
	s.sweep()
	for len(e.batches.rest) > 0 {
		if err := s.applyBatch(&e.batches, &result); err != nil {
			return Result{}, fmt.Errorf("fsm: entry: batch: %w", err)
		}
	}
	result.Events, s.events, s.wanted = s.events, nil, nil
	return result, nil
}

// applyBatch decodes one batch, and executes it if its session accepts it.
func (s *State) applyBatch(r *reader, result *Result) error {
	b := r.batch()
	if r.err != nil || !s.acceptBatch(b.BatchHeader, result) {
		return r.err
	}
	s.replies, s.limits = s.wants(b.Process), b.limits
	var replies []semaphore.Reply
	if s.replies {
		replies = make([]semaphore.Reply, b.Requests)
		result.Batches = append(result.Batches, BatchResult{b.Process, b.First, replies})
	}
	for i := 0; i < b.Requests && b.requests.err == nil; i++ {
		s.ticket = semaphore.Ticket{Process: b.Process, Number: b.First + uint64(i)}
		if reply := s.applyRequest(&b.requests); s.replies {
			replies[i] = reply
		}
	}
	return b.requests.end()
}

// applyRequest decodes and executes one request. The frequent kinds are decoded in place.
func (s *State) applyRequest(r *reader) semaphore.Reply {
	switch kind := r.byte(); kind {
	case kindAcquire:
		if a := r.acquire(); r.err == nil {
			return s.acquire(&a)
		}
	case kindRelease:
		if q := r.release(); r.err == nil {
			return s.release(&q)
		}
	case kindRenew:
		if q := r.renew(); r.err == nil {
			return s.renew(&q)
		}
	default:
		if q := r.request(kind); r.err == nil {
			return s.execute(q)
		}
	}
	return semaphore.Reply{}
}

func (s *State) execute(q semaphore.Request) semaphore.Reply {
	switch q := q.(type) {
	case semaphore.Cancel:
		return s.cancel(q.Key, q.Holder, nil)
	case CancelWait:
		return s.cancel(q.Key, q.Holder, &q.Ticket)
	case Noop:
		return semaphore.Reply{}
	case Revoke:
		return s.revoke(&q)
	case Resume:
		return s.resume(&q)
	case semaphore.Create:
		return s.create(&q)
	case semaphore.Resize:
		return s.resize(&q)
	case semaphore.Check:
		return s.checkToken(&q)
	case semaphore.Scan:
		return s.scan(q)
	case semaphore.Delete:
		return s.delete(&q)
	}
	return s.read(q)
}

// wants says whether replies and events of an incarnation are to be produced.
func (s *State) wants(process uint64) bool { return s.wanted != nil && s.wanted(process) }

// notify answers a request that stood in line. An orphan is not told anything: its node learns first
// that it was given up, and asks again (Rejoin).
func (s *State) notify(w *waiter, reply semaphore.Reply) {
	if !w.disconnected() && s.wants(w.ticket.Process) {
		s.events = append(s.events, Event{w.ticket, reply})
	}
}

// yes and no are the replies 1 and 0.
func yes() semaphore.Reply { return semaphore.Reply{Value: semaphore.Number(1)} }
func no() semaphore.Reply  { return semaphore.Reply{Value: semaphore.Number(0)} }

// reject is the reply that says what was wrong, and that nothing was changed.
func reject(err *semaphore.Error) semaphore.Reply { return semaphore.Reply{Err: err} }
