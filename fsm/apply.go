package fsm

import (
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// maxWall is the latest plausible wall clock, in the year 2112. A later one is ignored, because it would
// leave too few tokens below 2^53.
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
	result.Expired, s.expired = s.expired, nil
	return result, nil
}

// applyBatch decodes one batch, and executes it if its session accepts it.
func (s *State) applyBatch(r *reader, result *Result) error {
	b := r.batch()
	if r.err != nil || !s.acceptBatch(b.BatchHeader, result) {
		return r.err
	}
	s.wantReplies, s.limits = s.wants(b.Process), b.limits
	var replies []semaphore.Reply
	if s.wantReplies {
		replies = make([]semaphore.Reply, b.Requests)
		result.Batches = append(result.Batches, BatchResult{b.Process, b.First, replies})
	}
	for i := 0; i < b.Requests && b.requests.err == nil; i++ {
		s.ticket = semaphore.Ticket{Process: b.Process, Number: b.First + uint64(i)}
		if reply := s.applyRequest(&b.requests); s.wantReplies {
			replies[i] = reply
		}
	}
	return b.requests.end()
}

// applyRequest decodes and executes one request. The frequent kinds bypass execute, which saves an
// allocation.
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
		if q := r.otherRequest(kind); r.err == nil {
			return s.execute(q)
		}
	}
	return semaphore.Reply{}
}

func (s *State) execute(q semaphore.Request) semaphore.Reply {
	switch q := q.(type) {
	case semaphore.Cancel:
		return s.cancel(&q)
	case CancelWait:
		return s.cancelWait(&q)
	case semaphore.Position:
		return s.position(&q)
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
	case semaphore.SetGroup:
		return s.setGroup(&q)
	case semaphore.Pause:
		return s.pause(&q)
	case semaphore.Check:
		return s.checkToken(&q)
	case semaphore.Scan:
		return s.scan(q)
	case semaphore.Delete:
		return s.delete(&q)
	}
	return s.read(q)
}
