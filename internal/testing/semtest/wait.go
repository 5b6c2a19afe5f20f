package semtest

import (
	"fmt"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// waitCases cover timeouts and cancellation.
func waitCases() []testCase {
	return []testCase{
		{"AcquireWithoutWaitIsNotQueued", acquireWithoutWaitIsNotQueued},
		{"WaitTimesOut", waitTimesOut},
		{"TimedOutWaiterLeavesNothingBehind", timedOutWaiterLeavesNothingBehind},
		{"WaitAndReleaseInTheSameInstant", waitAndReleaseInTheSameInstant},
		{"CancelRequestRemovesTheWaiter", cancelRequestRemovesTheWaiter},
		{"CancelRemovesTheWaiter", cancelRemovesTheWaiter},
		{"CancelAfterTheGrantChangesNothing", cancelAfterTheGrantChangesNothing},
		{"CancelRacesWithTheGrant", cancelRacesWithTheGrant},
	}
}

func acquireWithoutWaitIsNotQueued(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
	s.wantUsage(1, 0, 0)
	equal(s, "refused", s.info().Counters.Refused, 1)
}

func waitTimesOut(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	for _, wait := range []time.Duration{time.Millisecond, 50 * time.Millisecond, 300 * time.Millisecond} {
		began := time.Now()
		w := s.wait(semaphore.Acquire{Holder: "b", Wait: wait})
		w.wantNoPermit()
		s.notBefore(began, wait)
		w.Cancel() // has no effect after the timeout
		w.wantNoReply()
		s.wantUsage(1, 0, 0)
	}
	// A wait can pass while its request is being forwarded.
	// That counts as refused.
	counters := s.info().Counters
	equal(s, "waits that ended with none", counters.WaitTimeouts+counters.Refused, 3)
}

func timedOutWaiterLeavesNothingBehind(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	gone := s.wait(semaphore.Acquire{Holder: "b", Wait: 30 * time.Millisecond})
	next := s.wait(semaphore.Acquire{Holder: "c"})
	gone.wantNoPermit()
	equal(s, "release", s.release("a"), 1)
	next.granted()
	gone.wantNoReply()
	s.wantUsage(1, 0, 0)
}

// waitAndReleaseInTheSameInstant races a timeout against a release.
func waitAndReleaseInTheSameInstant(s *sem) {
	s.create(1)
	for round := range 60 {
		wait := 20 * time.Millisecond
		s.grant(semaphore.Acquire{Holder: "a"})
		w := s.wait(semaphore.Acquire{Holder: "b", Wait: wait})
		<-time.After(wait + time.Duration(round-30)*100*time.Microsecond)
		equal(s, "release", s.release("a"), 1)
		s.finishRace(w)
	}
}

// finishRace checks that the usage matches the outcome of a wait for the only permit, and frees the permit.
func (s *sem) finishRace(w *waiter) {
	s.Helper()
	reply := w.outcome()
	if reply.Err != nil {
		s.Fatalf("got %v, want a grant or none", reply.Err)
	}
	held := int64(0)
	if reply.Value != nil {
		s.wantGrant(reply, w.request)
		held = 1
	}
	s.wantUsage(held, 1-held, 0)
	equal(s, "release after the race", s.release(w.request.Holder), held)
	s.wantUsage(0, 1, 0)
}

func cancelRequestRemovesTheWaiter(s *sem) {
	s.create(3)
	s.grant(semaphore.Acquire{Holder: "a", Permits: 2})
	big := s.wait(semaphore.Acquire{Holder: "big", Permits: 3})
	small := s.wait(semaphore.Acquire{Holder: "small"})
	s.wantUsage(2, 1, 2)

	equal(s, "cancel", s.cancel("big"), 1)
	big.wantNoPermit()
	small.granted() // it was blocked only by the waiter ahead
	for _, holder := range []string{"big", "small", "a", "unknown"} {
		equal(s, "cancel of a holder that is not queued", s.cancel(holder), 0)
	}
	s.wantUsage(3, 0, 0)
}

func cancelRemovesTheWaiter(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	w := s.wait(semaphore.Acquire{Holder: "b"})
	var all sync.WaitGroup
	for range 3 {
		all.Go(w.Cancel)
	}
	all.Wait()
	w.wantNoPermit()
	s.wantUsage(1, 0, 0)
	equal(s, "release", s.release("a"), 1)
	s.wantUsage(0, 1, 0)
	w.wantNoReply()
}

func cancelAfterTheGrantChangesNothing(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	w := s.wait(semaphore.Acquire{Holder: "b"})
	equal(s, "release", s.release("a"), 1)
	g := w.granted()
	w.Cancel()
	w.Cancel()
	s.sleep(50 * time.Millisecond)
	equal(s, "check", s.check(g), 1)
	w.wantNoReply()
}

func cancelRacesWithTheGrant(s *sem) {
	s.create(1)
	for round := range 200 {
		s.grant(semaphore.Acquire{Holder: "a"})
		w := s.wait(semaphore.Acquire{Holder: fmt.Sprint("b", round)})
		var racers sync.WaitGroup
		racers.Go(w.Cancel)
		racers.Go(func() { equal(s, "release", s.release("a"), 1) })
		racers.Wait()
		s.finishRace(w)
	}
}
