package session

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// FetchTimeout is how long the result of an ASYNC wait may stay unfetched before the server closes the connection. A
// frozen client keeps its connection open but never fetches. Without this limit, each of its waits would be granted
// in turn, and would block the permit for a full lease.
const FetchTimeout = 5 * time.Second

// Wait is a queued SEM.ACQUIRE: a blocking one, one with ASYNC, or an HTTP long poll.
type Wait struct {
	call      command.Call
	backend   *semaphore.Waiting
	began     time.Time
	userWaits *atomic.Int64 // of the user who started the wait

	// These fields belong to the session's goroutine.
	leaving bool  // the server has asked the backend to end the wait
	reason  error // why it did so; the client gets this error if the backend replies with nil

	// These fields are guarded by waitSet.mu, and do not change once the wait has ended.
	element *list.Element // in waitSet.open; nil once the wait has ended
	reply   semaphore.Reply
	ended   time.Time
}

// Call returns the SEM.ACQUIRE that waits.
func (w *Wait) Call() *command.Call { return &w.call }

// usualText is how many bytes of text the backend's limits cover for each open wait.
const usualText = 256

// memory estimates the bytes that count toward the buffer limit. The backend's limits cover an open wait, unless its texts are
// longer than usual. They no longer cover one that has ended.
func (w *Wait) memory() int64 {
	const structs = 512 // the wait, its request and its reply

	text := textSize(&w.call)
	if w.element != nil {
		return int64(max(0, text-usualText))
	}
	return int64(structs + text)
}

// textSize returns the bytes of all texts in a SEM.ACQUIRE.
func textSize(call *command.Call) int {
	r := call.Request.(semaphore.Acquire)
	return len(call.Tag) + len(r.Key) + len(r.Holder) + len(r.Owner) + len(r.Group) + len(r.Label)
}

// leave asks the backend to end the wait, unless the server has already done so. end is w.backend.Cancel, HangUp or
// Detach. The client gets reason, unless the backend replies with a grant or an error.
func (w *Wait) leave(end func(), reason error) {
	if w.leaving {
		return
	}
	w.leaving = true
	w.reason = reason
	end()
}

// waitSet holds the waits of one session. The backend ends them, on any goroutine, and the session's
// goroutine collects them. The backend holds its own locks when it takes mu, so calling the backend with mu held
// could deadlock.
type waitSet struct {
	onEnd     func() // called after a wait has ended; must not block
	onOverdue func() // called when a result has stayed unfetched for FetchTimeout

	// Invariant: a wait is in open until it ends. An ASYNC wait is then in results until it is fetched.
	mu      sync.Mutex
	open    list.List   // of *Wait, oldest first
	results []*Wait     // ASYNC waits that have ended and are unfetched, in the order in which they ended
	overdue *time.Timer // calls onOverdue; armed while results is not empty, and nil before the first result

	// bytes is the sum of Wait.memory in open and results. It changes only while mu is held, but can be read without it.
	bytes atomic.Int64
}

// add registers a wait, which may end at once.
func (s *waitSet) add(w *Wait) {
	s.mu.Lock()
	w.element = s.open.PushBack(w)
	s.bytes.Add(w.memory())
	s.mu.Unlock()

	w.backend.OnFinish(func(reply semaphore.Reply) {
		s.end(w, reply)
		s.onEnd()
	})
}

// end stores the backend's reply to a wait.
func (s *waitSet) end(w *Wait, reply semaphore.Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes.Add(-w.memory())
	s.open.Remove(w.element)
	w.element = nil
	w.reply = reply
	w.ended = time.Now()

	if w.call.Async() {
		s.results = append(s.results, w)
		s.bytes.Add(w.memory())
		if len(s.results) == 1 {
			s.resetOverdueLocked()
		}
	}
}

// hasEnded reports whether the wait has its reply.
func (s *waitSet) hasEnded(w *Wait) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return w.element == nil
}

// count returns the number of open waits, and of unfetched results.
func (s *waitSet) count() (open, results int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open.Len(), len(s.results)
}

// newestFirst returns the open waits in the order in which to end them. If the oldest left first, the backend
// could grant permits to those behind it, which are about to leave too.
func (s *waitSet) newestFirst() []*Wait {
	s.mu.Lock()
	defer s.mu.Unlock()
	waits := make([]*Wait, 0, s.open.Len())
	for e := s.open.Back(); e != nil; e = e.Prev() {
		waits = append(waits, e.Value.(*Wait))
	}
	return waits
}

// fetch removes up to limit results, oldest first. It also returns how many waits remain, open or unfetched.
func (s *waitSet) fetch(limit int) (fetched []*Wait, left int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.results) <= limit {
		fetched = s.results
		s.results = nil
	} else {
		fetched = s.results[:limit:limit]
		s.results = s.results[limit:]
	}
	for _, w := range fetched {
		s.bytes.Add(-w.memory())
	}
	if len(fetched) > 0 {
		s.resetOverdueLocked()
	}
	return fetched, s.open.Len() + len(s.results)
}

// resetOverdueLocked sets the timer for the oldest result, or stops it if there is none.
func (s *waitSet) resetOverdueLocked() {
	if len(s.results) == 0 {
		s.overdue.Stop()
		return
	}
	remaining := FetchTimeout - time.Since(s.results[0].ended)
	if s.overdue == nil {
		s.overdue = time.AfterFunc(remaining, s.onOverdue)
		return
	}
	s.overdue.Reset(remaining)
}
