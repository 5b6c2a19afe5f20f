package session

import (
	"errors"
	"slices"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// maxScratch is the largest batch whose array of requests a session keeps. An idle session must need little memory.
const maxScratch = 16

// Do passes the requests of prepared calls to the backend as one batch, and returns a reply for each call that has a
// request. The rules of [semaphore.Backend.Do] apply, but every error has a code, and listings are filtered. Pass each
// *semaphore.Waiting to StartWait.
func (s *Session) Do(calls []command.Call) []semaphore.Reply {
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

	replies := s.service.backend.Do(requests)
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
	if call.Rows > 0 || call.Match != nil {
		reply.Value = s.filter(reply.Value, call)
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
// that happens after the page was read, so a search costs the backend no more than a listing.
func (s *Session) filter(page any, call *command.Call) any {
	match := call.Match
	matches := func(texts ...string) bool { return match == nil || slices.ContainsFunc(texts, match.Match) }

	switch page := page.(type) {
	case *semaphore.KeyPage:
		visible := func(key string) bool { return matches(key) && s.user.CanAccessKey([]byte(key), acl.Read) }
		return &semaphore.KeyPage{Next: page.Next, Keys: keep(page.Keys, visible)}

	case *semaphore.HolderPage:
		if call.Holder != "" {
			page = onlyHolder(page, call.Holder)
		}
		visible := func(r semaphore.HolderRow) bool { return matches(r.Holder, r.Label, r.Group) }
		return &semaphore.HolderPage{Next: page.Next, Rows: keep(page.Rows, visible)}

	case *semaphore.WaiterPage:
		visible := func(r semaphore.WaiterRow) bool { return matches(r.Holder, r.Label, r.Group) }
		return &semaphore.WaiterPage{Next: page.Next, Rows: keep(page.Rows, visible)}

	case *semaphore.GroupPage:
		visible := func(r semaphore.GroupRow) bool { return matches(r.Group) }
		return &semaphore.GroupPage{Next: page.Next, Rows: keep(page.Rows, visible)}
	}
	return page
}

// keep returns the rows that are visible. It reuses their array, which belongs to the reply.
func keep[Row any](rows []Row, visible func(Row) bool) []Row {
	return slices.DeleteFunc(rows, func(r Row) bool { return !visible(r) })
}

// onlyHolder removes the rows of other holders. A holder has one grant, so its row ends the listing.
func onlyHolder(page *semaphore.HolderPage, holder string) *semaphore.HolderPage {
	for _, row := range page.Rows {
		if row.Holder == holder {
			return &semaphore.HolderPage{Rows: []semaphore.HolderRow{row}}
		}
	}
	return &semaphore.HolderPage{Next: page.Next}
}
