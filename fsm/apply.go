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

	s.advanceClocks(e.clock, e.wall)
	s.wanted = wanted
	for _, change := range e.changes {
		s.changeSession(change, &result)
	}
	s.sweep()
	for len(e.batches.rest) > 0 {
		if err := s.applyBatch(&e.batches, &result); err != nil {
			return Result{}, fmt.Errorf("fsm: entry: batch: %w", err)
		}
	}

	result.Events = s.events
	result.Expired = s.expired
	s.events = nil
	s.expired = nil
	s.wanted = nil
	return result, nil
}

func (s *State) advanceClocks(clock Time, wall int64) {
	// The clock must stay below the constant never, or persistent leases would expire.
	s.now = max(s.now, min(clock, never-1))

	s.wall = wall
	if wall > maxWall {
		s.wall = 0
	}
}

// applyBatch decodes one batch, and executes it if its session accepts it.
func (s *State) applyBatch(r *reader, result *Result) error {
	b := r.batch()
	if r.err != nil {
		return r.err
	}
	accepted := s.acceptBatch(b.BatchHeader, result)
	if !accepted {
		return nil
	}

	s.limits = b.limits
	s.wantReplies = s.wants(b.Process)
	var replies []semaphore.Reply
	if s.wantReplies {
		replies = make([]semaphore.Reply, b.Requests)
		result.Batches = append(result.Batches, BatchResult{b.Process, b.First, replies})
	}

	for i := 0; i < b.Requests && b.requests.err == nil; i++ {
		s.ticket = semaphore.Ticket{Process: b.Process, Number: b.First + uint64(i)}
		reply := s.applyRequest(&b.requests)
		if s.wantReplies {
			replies[i] = reply
		}
	}
	return b.requests.end()
}

// applyRequest decodes and executes one request. If that cannot be decoded, it only sets r.err.
func (s *State) applyRequest(r *reader) semaphore.Reply {
	// The frequent kinds never become a semaphore.Request, which would cost an allocation.
	switch kind := r.byte(); kind {
	case kindAcquire:
		q := r.acquire()
		if r.err == nil {
			return s.acquire(&q)
		}
	case kindRelease:
		q := r.release()
		if r.err == nil {
			return s.release(&q)
		}
	case kindRenew:
		q := r.renew()
		if r.err == nil {
			return s.renew(&q)
		}
	default:
		q := r.otherRequest(kind)
		if r.err == nil {
			return s.execute(q)
		}
	}
	return semaphore.Reply{}
}

// execute executes a request of a requestMessage.
func (s *State) execute(request semaphore.Request) semaphore.Reply {
	switch q := request.(type) {
	case semaphore.Create:
		return s.create(&q)
	case semaphore.Resize:
		return s.resize(&q)
	case semaphore.Delete:
		return s.delete(&q)
	case semaphore.Reconcile:
		// There is nothing to repair, because free permits are computed and not stored.
		return s.read(q.Key, func(*sem) any { return semaphore.Number(0) })
	case semaphore.SetGroup:
		return s.setGroup(&q)
	case semaphore.Pause:
		return s.pause(&q)
	case semaphore.Cancel:
		return s.cancel(&q)
	case semaphore.Check:
		return s.checkToken(&q)
	case semaphore.Position:
		return s.position(&q)
	case semaphore.Inspect:
		return s.read(q.Key, func(m *sem) any { return s.info(m) })
	case semaphore.Holders:
		return s.read(q.Key, func(m *sem) any { return s.listHolders(m, q) })
	case semaphore.Waiters:
		return s.read(q.Key, func(m *sem) any { return s.listWaiters(m, q) })
	case semaphore.Groups:
		return s.read(q.Key, func(m *sem) any { return m.listGroups(q) })
	case semaphore.Scan:
		return s.scan(q)
	case CancelWait:
		return s.cancelWait(&q)
	case Revoke:
		return s.revoke(&q)
	case Resume:
		return s.resume(&q)
	case Noop:
		return semaphore.Reply{}
	default:
		panic(fmt.Sprintf("fsm: %T is in the schema, but is not implemented", request))
	}
}
