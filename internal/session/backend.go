package session

import (
	"errors"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// maxScratch is the largest batch whose array of requests a session keeps. An idle session must need little memory.
const maxScratch = 16

// Do passes the requests of prepared calls to the backend as one batch, and returns a reply for each call that has a
// request. The rules of [semaphore.Backend.Do] apply, but every error has a code, and listings are filtered. Pass each
// *semaphore.Waiting to StartWait.
func (s *Session) Do(calls []command.Call) []semaphore.Reply { return s.do(calls, s.doPipeline) }

// DoAtomic is like Do, but calls the backend only once, as a transaction needs.
func (s *Session) DoAtomic(calls []command.Call) []semaphore.Reply {
	return s.do(calls, s.service.backend.Do)
}

func (s *Session) do(calls []command.Call, execute func([]semaphore.Request) []semaphore.Reply) []semaphore.Reply {
	requests := slices.Grow(s.requests, len(calls))
	if len(calls) <= maxScratch {
		s.requests = requests
	}
	for i := range calls {
		if r := calls[i].Request; r != nil {
			requests = append(requests, r)
		}
	}
	if len(requests) == 0 {
		return nil
	}

	replies := execute(requests)
	clear(requests) // keep the array, but not the requests' strings

	next := 0 // index in replies
	for i := range calls {
		if calls[i].Request != nil {
			s.finish(&calls[i], &replies[next])
			next++
		}
	}
	return replies
}

// finish reports and counts the backend's reply to a call, and turns it into the client's.
func (s *Session) finish(call *command.Call, reply *semaphore.Reply) {
	noPermit := reply.Value == nil && reply.Err == nil
	if noPermit && call.WaitDenied != nil {
		reply.Err = call.WaitDenied
	}

	s.observe(call.Request, *reply, 0)
	if _, queued := reply.Value.(*semaphore.Waiting); !queued {
		s.service.metrics.countImmediate(call.Request, *reply)
	}

	reply.Err = withCode(reply.Err)
	if call.Rows > 0 {
		reply.Value = s.filter(reply.Value, call.Match)
	}
}

// withCode returns the error to send for an error of the backend, which may be nil. Backends give every error a code, so
// one without a code comes from a bug. It becomes UNCERTAIN, because the request may have been applied.
func withCode(err error) error {
	if err == nil || errors.As(err, new(*semaphore.Error)) {
		return err
	}
	return semaphore.Errorf(semaphore.CodeUncertain, "internal error: %v", err)
}

// filter removes the rows of a listing that do not match, and the keys that the user may not read. As in Redis's SCAN,
// that happens after the page was read, so a search costs the backend no more than a listing. match may be nil.
func (s *Session) filter(page any, match *glob.Glob) any {
	matches := func(texts ...string) bool { return match == nil || slices.ContainsFunc(texts, match.Match) }

	switch page := page.(type) {
	case *semaphore.KeyPage:
		visible := func(key string) bool { return matches(key) && s.user.CanAccessKey([]byte(key), acl.Read) }
		return &semaphore.KeyPage{Next: page.Next, Keys: keep(page.Keys, visible)}

	case *semaphore.HolderPage:
		visible := func(r semaphore.HolderRow) bool { return matches(r.Holder, r.Label, r.Group) }
		return &semaphore.HolderPage{Next: page.Next, Rows: keep(page.Rows, visible)}

	case *semaphore.WaiterPage:
		visible := func(r semaphore.WaiterRow) bool { return matches(r.Holder, r.Label, r.Group) }
		return &semaphore.WaiterPage{Next: page.Next, Rows: keep(page.Rows, visible)}
	}
	return page
}

// keep returns the rows that are visible. It reuses their array, which belongs to the reply.
func keep[Row any](rows []Row, visible func(Row) bool) []Row {
	return slices.DeleteFunc(rows, func(r Row) bool { return !visible(r) })
}

// firstUseTimeout is how long doPipeline keeps resending. Meanwhile the connection is silent, and after two seconds
// the client libraries would suspect an outage.
const firstUseTimeout = time.Second

// doPipeline is Backend.Do for requests that need not be atomic.
//
// A backend creates a limited number of groups in one step, and rejects further first uses of large templates with
// BUSY. Their clients have done nothing wrong, so doPipeline sends those requests again. It needs no backoff, because
// each attempt waits for a step in which other semaphores are created.
func (s *Session) doPipeline(requests []semaphore.Request) []semaphore.Reply {
	replies := s.service.backend.Do(requests)
	pending := toResend(requests, replies)
	if len(pending) == 0 {
		return replies
	}

	// A client that has disconnected may have retried already, and this request would push the retry out of the queue.
	start := time.Now()
	for len(pending) > 0 && time.Since(start) < firstUseTimeout && !s.client.Gone() {
		again := make([]semaphore.Request, len(pending))
		for i, index := range pending {
			again[i] = requests[index]
			if acquire, ok := again[i].(semaphore.Acquire); ok {
				acquire.Wait = max(0, acquire.Wait-time.Since(start))
				again[i] = acquire
			}
		}

		for i, reply := range s.service.backend.Do(again) {
			replies[pending[i]] = reply
		}
		pending = toResend(requests, replies)
	}
	return replies
}

// toResend returns the indexes of the first uses that got BUSY, and of the later requests for the same semaphores.
// Those have found no semaphore and changed nothing, so resending them too keeps the order within each semaphore. That
// is impossible if one of them has created the semaphore. BUSY is then final.
func toResend(requests []semaphore.Request, replies []semaphore.Reply) (indexes []int) {
	var missing map[string]bool // by key; nil in the usual case, to save the allocation
	for i, request := range requests {
		if isBusyFirstUse(request, replies[i].Err) {
			if missing == nil {
				missing = map[string]bool{}
			}
			missing[request.Semaphore()] = true
		}
		if missing != nil && missing[request.Semaphore()] {
			indexes = append(indexes, i)
		}
	}

	for _, i := range indexes {
		switch requests[i].(type) {
		case semaphore.Create, semaphore.Acquire:
			if replies[i].Err == nil {
				delete(missing, requests[i].Semaphore())
			}
		}
	}
	return slices.DeleteFunc(indexes, func(i int) bool { return !missing[requests[i].Semaphore()] })
}

// isBusyFirstUse reports whether a request was rejected because of the groups in its template. Redis mode answers BUSY
// for another reason, but its templates have no groups.
func isBusyFirstUse(request semaphore.Request, err error) bool {
	if err == nil {
		return false
	}
	acquire, ok := request.(semaphore.Acquire)
	hasGroups := ok && acquire.Template != nil && len(acquire.Template.Groups) > 0
	return hasGroups && errors.Is(err, &semaphore.Error{Code: semaphore.CodeBusy})
}
