package semtest

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// waiter is a queued request.
type waiter struct {
	s       *sem
	request semaphore.Acquire
	*semaphore.Waiting
	done <-chan semaphore.Reply
}

func (s *sem) newWaiter(r semaphore.Acquire, w *semaphore.Waiting) *waiter {
	return &waiter{s: s, request: r, Waiting: w, done: Done(w)}
}

// Done returns a channel that receives the reply to a wait. It replaces the channel of an earlier call.
func Done(w *semaphore.Waiting) <-chan semaphore.Reply {
	done := make(chan semaphore.Reply, 1)
	w.OnFinish(func(reply semaphore.Reply) { done <- reply })
	return done
}

// wait executes an Acquire that must be queued. Wait defaults to long. On a slow machine, a short wait may
// have timed out by the time of the reply.
func (s *sem) wait(r semaphore.Acquire) *waiter {
	s.Helper()
	if r.Wait == 0 {
		r.Wait = long
	}
	r = s.request(r)
	began := time.Now()
	reply := s.do(r)
	if reply.Value == nil && reply.Err == nil && time.Since(began) >= r.Wait {
		return s.finished(reply, r)
	}
	return s.wantQueued(reply, r)
}

// timesOut lets a holder time out in the queue. On a slow machine a short wait can pass before the request is
// queued. timesOut then retries with a longer one, and returns the number of retries.
func (s *sem) timesOut(holder string) (late int64) {
	s.Helper()
	for wait := 50 * time.Millisecond; wait < timeout; wait *= 2 {
		before, began := s.info().Counters, time.Now()
		s.wait(semaphore.Acquire{Holder: holder, Wait: wait}).wantNoPermit()
		s.notBefore(began, wait)
		after := s.info().Counters
		if after.WaitTimeouts > before.WaitTimeouts {
			return late
		}
		late++
	}
	s.Fatalf("wait timeouts: got none for waits of up to %v, want each counted", timeout)
	return 0
}

// waitUnlessFree is like wait, but accepts an immediate grant.
func (s *sem) waitUnlessFree(r semaphore.Acquire) *waiter {
	s.Helper()
	if r.Wait == 0 {
		r.Wait = long
	}
	r = s.request(r)
	reply := s.do(r)
	if _, granted := reply.Value.(*semaphore.Grant); granted {
		return s.finished(reply, r)
	}
	return s.wantQueued(reply, r)
}

// finished returns a waiter that already has its reply.
func (s *sem) finished(reply semaphore.Reply, r semaphore.Acquire) *waiter {
	nothing := func() {}
	w := &semaphore.Waiting{Cancel: nothing, HangUp: nothing, Detach: nothing}
	w.Finish(reply)
	return s.newWaiter(r, w)
}

// wantQueued checks that the request was queued.
func (s *sem) wantQueued(reply semaphore.Reply, r semaphore.Acquire) *waiter {
	s.Helper()
	w, ok := reply.Value.(*semaphore.Waiting)
	if reply.Err != nil || !ok {
		s.Fatalf("%+v got %v, %v, want to wait", r, reply.Value, reply.Err)
	}
	return s.newWaiter(r, w)
}

// outcome waits for the reply.
func (w *waiter) outcome() semaphore.Reply {
	w.s.Helper()
	select {
	case reply := <-w.done:
		return reply
	case <-time.After(timeout):
		w.s.Fatalf("%s still waits after %v", w.request.Holder, timeout)
		return semaphore.Reply{}
	}
}

// granted checks that the wait ends with a grant.
func (w *waiter) granted() *semaphore.Grant {
	w.s.Helper()
	g := w.s.wantGrant(w.outcome(), w.request)
	equal(w.s, "replayed", g.Replayed, false)
	return g
}

// wantNoPermit checks that the wait ends with no permit.
func (w *waiter) wantNoPermit() {
	w.s.Helper()
	if reply := w.outcome(); reply.Value != nil || reply.Err != nil {
		w.s.Fatalf("%s got %v, %v, want no permit", w.request.Holder, reply.Value, reply.Err)
	}
}

// wantRejected checks that the wait ends with an error of this code.
func (w *waiter) wantRejected(code semaphore.Code) {
	w.s.Helper()
	w.s.wantCode(code, w.outcome())
}

// wantNoReply checks that no reply is pending.
func (w *waiter) wantNoReply() {
	w.s.Helper()
	select {
	case reply := <-w.done:
		w.s.Fatalf("%s got %v, %v, want nothing", w.request.Holder, reply.Value, reply.Err)
	default:
	}
}

// enqueue queues n waiters for one permit each.
func (s *sem) enqueue(n int) []*waiter {
	s.Helper()
	queue := make([]*waiter, n)
	for i := range queue {
		queue[i] = s.wait(semaphore.Acquire{Holder: fmt.Sprint("w", i)})
	}
	return queue
}

// wantNoReplies checks that none of them has been answered.
func wantNoReplies(queue []*waiter) {
	for _, w := range queue {
		w.s.Helper()
		w.wantNoReply()
	}
}
