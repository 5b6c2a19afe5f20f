package semtest

import (
	"fmt"
	"sync"

	"github.com/semserver/semserver/semaphore"
)

// detachCases cover waits that end because their server shuts down. A backend need not keep the queue
// position, but a retry must work.
func detachCases() []testCase {
	return []testCase{
		{"DetachedWaiterCanRetry", detachedWaiterCanRetry},
		{"DetachAfterTheGrantChangesNothing", detachAfterTheGrantChangesNothing},
		{"DetachRacesWithTheGrant", detachRacesWithTheGrant},
	}
}

// detach ends a wait like a server that shuts down.
func (w *waiter) detach() {
	w.Detach()
}

// awaitDetached returns the grant that came before the wait was ended, or nil.
func (w *waiter) awaitDetached() *semaphore.Grant {
	w.s.Helper()
	reply := w.outcome()
	switch {
	case reply.Value != nil:
		return w.s.wantGrant(reply, w.request)
	case reply.Err != nil:
		w.s.wantCode(semaphore.CodeShutdown, reply)
	}
	return nil
}

func detachedWaiterCanRetry(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	first := s.wait(semaphore.Acquire{Holder: "b"})
	first.detach()
	first.detach()
	if g := first.awaitDetached(); g != nil {
		s.Fatalf("got %+v while another held, want none", g)
	}
	again := s.wait(semaphore.Acquire{Holder: "b"})
	s.wantUsage(1, 0, 1)
	equal(s, "release", s.release("a"), 1)
	g := again.granted()
	equal(s, "check", s.check(g), 1)
	s.wantUsage(1, 0, 0)
	first.wantNoReply()
	again.wantNoReply()
}

func detachAfterTheGrantChangesNothing(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	w := s.wait(semaphore.Acquire{Holder: "b"})
	equal(s, "release", s.release("a"), 1)
	g := w.granted()
	w.detach()
	equal(s, "check", s.check(g), 1)
	s.wantUsage(1, 0, 0)
	w.wantNoReply()
}

func detachRacesWithTheGrant(s *sem) {
	s.create(1)
	for round := range 100 {
		s.grant(semaphore.Acquire{Holder: "a"})
		holder := fmt.Sprint("b", round)
		w := s.wait(semaphore.Acquire{Holder: holder})
		var racers sync.WaitGroup
		racers.Go(w.detach)
		racers.Go(func() { equal(s, "release", s.release("a"), 1) })
		racers.Wait()
		if w.awaitDetached() == nil {
			s.awaitGrant(semaphore.Acquire{Holder: holder})
		}
		s.wantUsage(1, 0, 0)
		equal(s, "release after the race", s.release(holder), 1)
		s.wantUsage(0, 1, 0)
	}
}

// awaitGrant executes an Acquire that is granted at once or after a wait.
func (s *sem) awaitGrant(r semaphore.Acquire) {
	s.Helper()
	r.Wait = long
	reply := s.do(s.request(r))
	if w, ok := reply.Value.(*semaphore.Waiting); ok {
		reply = <-Done(w)
	}
	s.wantGrant(reply, s.request(r))
}
