package session

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
)

var errTooMuchMemory = semaphore.Errorf(semaphore.CodeQueueFull,
	"this connection's long waits or unfetched results do not fit into --max-buffer-bytes")

// LimitWait disables the wait of a SEM.ACQUIRE if the client may not start another one. The request must still go to the
// backend, because it needs no wait if a permit is free, or if it is the retry of a holder.
//
// Requests that are on their way to the backend are not counted yet, so each session can exceed the limits by one batch.
func (s *Session) LimitWait(call *command.Call) {
	cfg := &s.service.cfg

	if !s.hasMemoryFor(call) {
		call.DisableWait(errTooMuchMemory)
		return
	}

	// The share is only a tenth. In cluster mode the limit covers all nodes, and a user can connect to each of them.
	share := int64(max(1, cfg.Limits.MaxWaitersAll/10))
	if s.HasRivals() && s.userWaits().Load() >= share {
		call.DisableWait(semaphore.Errorf(semaphore.CodeQueueFull,
			"this user has %d waiters on this server, its share of --max-waiters-all", share))
	}
}

// hasMemoryFor reports whether the buffer limit has room for another wait. Waits stop at half of it, so that they do not make
// the buffer limiter disconnect anyone.
func (s *Session) hasMemoryFor(call *command.Call) bool {
	buffers := s.service.cfg.Buffers
	own := s.WaitMemory()
	switch {
	case own <= bufferlimit.Allowance:
		return true
	case textSize(call) > usualText:
		return max(own, buffers.Used()) < buffers.Limit()/2
	}

	// A usual wait must not fail because of other clients.
	return own < buffers.Limit()/2
}

// userWaits returns the user's entry in Service.waitsByUser.
func (s *Session) userWaits() *atomic.Int64 {
	count, ok := s.service.waitsByUser.Load(s.user.Name)
	if !ok {
		count, _ = s.service.waitsByUser.LoadOrStore(s.user.Name, new(atomic.Int64))
	}
	return count.(*atomic.Int64)
}

// StartWait registers a SEM.ACQUIRE that the backend has queued. If it has ASYNC, its reply comes from Results. Otherwise
// the caller must pass the wait to Await.
func (s *Session) StartWait(call *command.Call, queued *semaphore.Waiting) *Wait {
	w := &Wait{call: *call, backend: queued, began: time.Now(), userWaits: s.userWaits()}
	w.userWaits.Add(1)
	s.service.metrics.waiting.Inc()
	s.waits.add(w)

	// The users may have been reloaded since Prepare, and Refresh has not seen this wait.
	s.cancelIfForbidden(w)
	return w
}

func (s *Session) cancelIfForbidden(w *Wait) {
	if err := command.AuthorizeWait(s.user, &w.call); err != nil {
		w.leave(w.backend.Cancel, err)
	}
}

// Await blocks until a wait has ended, and returns the reply for its client.
//
// While there is nothing to do, Await calls sleep. That function must return after [Client.Wake], at shutdown and when the
// client disconnects. It reports whether the client is still connected.
func (s *Session) Await(w *Wait, sleep func() (connected bool)) semaphore.Reply {
	unblock := s.unblock.Load()
	for !s.waits.hasEnded(w) {
		switch {
		case w.leaving:
			// Wait for the backend to confirm. It may have granted the permits before the request left the queue.
			<-s.woken
		case unblock != nil && len(*unblock) > 0:
			w.leave(w.backend.Cancel, <-*unblock)
		case s.service.stopping():
			w.leave(w.backend.Detach, semaphore.ErrShutdown)
		default:
			connected := sleep()
			if !connected {
				s.HangUp()
			}
		}
	}
	return s.finishWait(w)
}

// SetBlocked says whether a blocking SEM.ACQUIRE is running. Set it before Do, so that Unblock works as soon as the
// request appears in the queue.
func (s *Session) SetBlocked(blocked bool) {
	if blocked {
		s.unblock.Store(new(make(chan error, 1)))
	} else {
		s.unblock.Store(nil)
	}
}

// Blocked returns what SetBlocked has set. Any goroutine may call it.
func (s *Session) Blocked() bool { return s.unblock.Load() != nil }

// Unblock ends the blocking wait with reason, or with null if that is nil. It reports whether there was one. Any goroutine
// may call it.
func (s *Session) Unblock(reason error) bool {
	unblock := s.unblock.Load()
	if unblock == nil {
		return false
	}
	select {
	case *unblock <- reason:
		s.wake()
		return true
	default:
		return false
	}
}

// Result is the outcome of an ASYNC wait.
type Result struct {
	Call  *command.Call
	Reply semaphore.Reply
	Ended time.Time // a grant's lease has been running since then
}

// Results removes and returns up to limit outcomes of ASYNC waits, oldest first. It also returns how many waits remain,
// open or unfetched.
func (s *Session) Results(limit int) (results []Result, left int) {
	ended, left := s.waits.fetch(limit)
	results = make([]Result, len(ended))
	for i, w := range ended {
		results[i] = Result{Call: &w.call, Reply: s.finishWait(w), Ended: w.ended}
	}
	return results, left
}

// ExpectsResult reports whether the session has open waits, and no result yet.
func (s *Session) ExpectsResult() bool {
	open, results := s.waits.count()
	return open > 0 && results == 0
}

// WaitMemory returns the bytes of unfetched results, and of unusually long texts in open waits. The port must charge them
// to the buffer limit.
func (s *Session) WaitMemory() int { return int(s.waits.bytes.Load()) }

// finishWait reports and counts a wait that has ended, and returns the reply for its client.
func (s *Session) finishWait(w *Wait) semaphore.Reply {
	reply := w.reply
	if reply.Value == nil && reply.Err == nil {
		reply.Err = w.reason
	}

	// To the observer, a duration of 0 means that the request did not wait.
	waited := w.ended.Sub(w.began)
	s.observe(w.call.Request, reply, max(waited, time.Nanosecond))

	// A grant can arrive just after the user has lost its permission.
	if granted, ok := reply.Value.(*semaphore.Grant); ok {
		if err := s.recheckPermission(&w.call); err != nil {
			grant := NewGrant(&w.call, granted)
			grant.keepPosition = false // a user without permission may not return to the queue
			reply = semaphore.Reply{Err: s.TakeBack(err, grant)[0]}
		}
	}

	w.userWaits.Add(-1)
	s.service.metrics.waiting.Dec()
	s.service.metrics.countWaited(reply, waited)
	reply.Err = withCode(reply.Err)
	return reply
}

// recheckPermission authorizes a call again after its wait, in case the users have been reloaded.
func (s *Session) recheckPermission(call *command.Call) error {
	if !s.Refresh() {
		s.client.Abort()
		return ErrNoAuth
	}
	return command.AuthorizeWait(s.user, call)
}

// HangUp removes all open waits from their queues, because the client is gone. A client that reconnects and retries can
// get its queue positions back. If its login is no longer valid, it loses them.
func (s *Session) HangUp() {
	loginValid := s.Refresh()
	for _, w := range s.waits.newestFirst() {
		switch {
		case w.leaving:
			continue
		case !loginValid:
			w.leave(w.backend.Cancel, ErrNoAuth)
		case s.service.stopping():
			w.leave(w.backend.Detach, semaphore.ErrShutdown)
		default:
			s.service.metrics.hangups.Inc()
			w.leave(w.backend.HangUp, nil) // it had to wait, so it is true that no permit was free
		}
	}
}

// DiscardWaits hangs up the ASYNC waits, blocks until they have ended, and revokes the unfetched grants.
func (s *Session) DiscardWaits() {
	s.HangUp()

	// Let all waits end before revoking any grant. Otherwise the backend could give the freed permits to one of this
	// session's remaining waits.
	var ended []*Wait
	for {
		fetched, left := s.waits.fetch(math.MaxInt)
		ended = append(ended, fetched...)
		if left == 0 {
			break
		}
		<-s.woken
	}

	for _, w := range ended {
		if granted, ok := s.finishWait(w).Value.(*semaphore.Grant); ok {
			s.Revoke(NewGrant(&w.call, granted))
		}
	}
}

// wake makes the session's goroutine look at its waits, whether it is blocked here or in the port.
func (s *Session) wake() {
	wakeup.Notify(s.woken)
	s.client.Wake()
}

// closeOverdue disconnects a client that does not fetch its results.
func (s *Session) closeOverdue() {
	s.service.warnings.Warn("client is not fetching the results of its waits with SEM.POLL; connection closed",
		"client", s.peer.Address, "timeout", FetchTimeout)
	s.client.Abort()
}
