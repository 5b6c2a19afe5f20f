package fsm

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// Result is what an entry brought about, for those who were wanted.
type Result struct {
	Stale        bool          // the entry belongs to another leadership: nothing was changed
	TermStart    *TermStart    // this entry was an Open, and took effect
	Disconnected []uint64      // the incarnations whose waiters this entry made orphans, which comes before what follows
	Batches      []BatchResult // the wanted sections, in order
	Events       []Event       // for those who stand in line, from earlier entries or from this one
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

// Apply executes one entry that was committed under a raft term. An entry that carries another term
// was proposed under a leadership that had ended: it is void. wanted says whose replies and events are
// to be produced (nil: nobody's); it has no influence on the state. The data is not to be changed
// meanwhile; nothing refers to it afterwards. After an error, which means that the entry is damaged or
// of another version, the state is not to be used any more.
func (s *State) Apply(data []byte, term uint64, wanted func(process uint64) bool) (Result, error) {
	head, body, err := openEntry(data)
	if err != nil {
		return Result{}, fmt.Errorf("fsm: entry: %w", err)
	}
	if head.term != term {
		return Result{Stale: true}, nil
	}
	s.wanted, s.events = wanted, nil
	var out Result
	switch head.kind {
	case entryTermStart:
		out.TermStart = &TermStart{Term: head.term, Process: body.u64()}
		err = body.end()
	case entryBatch:
		err = s.applyEntry(body, &out)
	default:
		err = fmt.Errorf("unknown kind %d", head.kind)
	}
	if err != nil {
		return Result{}, fmt.Errorf("fsm: entry: %w", err)
	}
	out.Events, s.events, s.wanted = s.events, nil, nil
	return out, nil
}

// applyEntry moves the clock, then processes what was lost and what is due, then the requests.
func (s *State) applyEntry(body *reader, out *Result) error {
	b, err := body.entryBody()
	if err != nil {
		return err
	}
	s.now = max(s.now, min(b.stamp, never-1))
	if s.wall = b.wall; s.wall > maxWall {
		s.wall = 0
	}
	for len(b.losses.rest) > 0 {
		process, grace := b.losses.u64(), b.losses.svar()
		if b.losses.err != nil {
			return fmt.Errorf("loss: %w", b.losses.err)
		}
		s.disconnect(process, time.Duration(grace))
		out.Disconnected = append(out.Disconnected, process)
	}
	s.sweep()
	for len(b.sections.rest) > 0 {
		part := b.sections.batch()
		if b.sections.err != nil {
			return fmt.Errorf("section: %w", b.sections.err)
		}
		replies, err := s.applyBatch(&part)
		if err != nil {
			return fmt.Errorf("request: %w", err)
		}
		if s.replies {
			out.Batches = append(out.Batches, BatchResult{part.process, part.first, replies})
		}
	}
	return nil
}

func (s *State) applyBatch(part *batch) ([]semaphore.Reply, error) {
	s.replies = s.wants(part.process)
	s.limits = part.limits
	var replies []semaphore.Reply
	if s.replies {
		replies = make([]semaphore.Reply, 0, part.count)
	}
	requests := &part.requests
	for i := range part.count {
		s.ticket = semaphore.Ticket{Process: part.process, Number: part.first + uint64(i)}
		reply := s.applyRequest(requests)
		if requests.err != nil {
			return nil, requests.err
		}
		if s.replies {
			replies = append(replies, reply)
		}
	}
	return replies, requests.end()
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
