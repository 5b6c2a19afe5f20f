package semtest

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// fairnessCases cover the order in which waiters are served.
func fairnessCases() []testCase {
	return []testCase{
		{"FirstComeFirstServed", firstComeFirstServed},
		{"OneReleaseServesAsManyAsFit", oneReleaseServesAsManyAsFit},
		{"SmallRequestsDoNotOvertake", smallRequestsDoNotOvertake},
		{"TimeoutOfTheHeadServesTheNext", timeoutOfTheHeadServesTheNext},
		{"GrowServesTheQueue", growServesTheQueue},
		{"CapacityZeroIsAPause", capacityZeroIsAPause},
		{"ShrinkRejectsOversizedWaiters", shrinkRejectsOversizedWaiters},
	}
}

func firstComeFirstServed(s *sem) {
	s.create(1)
	last := s.grant(semaphore.Acquire{Holder: "a"})
	queue := s.enqueue(25)
	for i, w := range queue {
		equal(s, "release", s.release(last.Holder), 1)
		g := w.granted()
		s.wantLargerToken(last, g)
		s.wantUsage(1, 0, int64(len(queue)-1-i))
		wantNoReplies(queue[i+1:])
		last = g
	}
}

func oneReleaseServesAsManyAsFit(s *sem) {
	s.create(4)
	s.grant(semaphore.Acquire{Holder: "one"})
	s.grant(semaphore.Acquire{Holder: "three", Permits: 3})
	queue := s.enqueue(50)
	equal(s, "release", s.release("one"), 1)
	queue[0].granted()
	s.wantUsage(4, 0, 49)
	wantNoReplies(queue[1:])
	equal(s, "release", s.release("three"), 1)
	for _, w := range queue[1:4] {
		w.granted()
	}
	s.wantUsage(4, 0, 46)
	wantNoReplies(queue[4:])
}

func smallRequestsDoNotOvertake(s *sem) {
	s.create(3)
	for _, holder := range []string{"x", "y", "z"} {
		s.grant(semaphore.Acquire{Holder: holder})
	}
	big := s.wait(semaphore.Acquire{Holder: "big", Permits: 3})
	small := s.wait(semaphore.Acquire{Holder: "small"})

	equal(s, "release", s.release("x"), 1)
	equal(s, "release", s.release("y"), 1)
	s.wantNoPermit(semaphore.Acquire{Holder: "pusher"})
	s.wantUsage(1, 2, 2)
	equal(s, "release", s.release("z"), 1)
	big.granted()
	small.wantNoReply()
	s.wantUsage(3, 0, 1)
	equal(s, "release", s.release("big"), 1)
	small.granted()
	s.wantUsage(1, 2, 0)
}

func timeoutOfTheHeadServesTheNext(s *sem) {
	s.create(2)
	s.grant(semaphore.Acquire{Holder: "a"})
	began := time.Now()
	big := s.wait(semaphore.Acquire{Holder: "big", Permits: 2, Wait: 150 * time.Millisecond})
	small := s.waitUnlessFree(semaphore.Acquire{Holder: "small"})
	small.granted()
	s.notBefore(began, 150*time.Millisecond)
	big.wantNoPermit()
	s.wantUsage(2, 0, 0)
}

func growServesTheQueue(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	queue := s.enqueue(3)
	equal(s, "usage", s.resize(3), semaphore.Usage{Capacity: 3, InUse: 3, Available: 0})
	equal(s, "slot of the first", queue[0].granted().Slot(), 1)
	equal(s, "slot of the second", queue[1].granted().Slot(), 2)
	queue[2].wantNoReply()
	s.wantUsage(3, 0, 1)
}

func capacityZeroIsAPause(s *sem) {
	s.create(0)
	s.wantNoPermit(semaphore.Acquire{Holder: "a", Permits: 2})
	began := time.Now()
	s.wait(semaphore.Acquire{Holder: "brief", Wait: 100 * time.Millisecond}).wantNoPermit()
	s.notBefore(began, 100*time.Millisecond)
	w := s.wait(semaphore.Acquire{Holder: "w", Permits: 2})
	s.wantUsage(0, 0, 1)

	s.resize(2)
	w.granted()
	behind := s.wait(semaphore.Acquire{Holder: "behind", Permits: 2})
	equal(s, "usage while paused", s.resize(0), semaphore.Usage{Capacity: 0, InUse: 2, Available: 0})
	equal(s, "release while paused", s.release("w"), 1)
	behind.wantNoReply()
	s.wantUsage(0, 0, 1)
	s.resize(2)
	behind.granted()
}

func shrinkRejectsOversizedWaiters(s *sem) {
	s.create(4)
	s.grant(semaphore.Acquire{Holder: "a", Permits: 2})
	big := s.wait(semaphore.Acquire{Holder: "big", Permits: 4})
	small := s.wait(semaphore.Acquire{Holder: "small"})
	s.resize(3)
	big.wantRejected(semaphore.CodeTooMany)
	small.granted() // it was blocked only by the waiter ahead
	s.wantUsage(3, 0, 0)
}
