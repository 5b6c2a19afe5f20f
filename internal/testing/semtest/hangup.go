package semtest

import (
	"fmt"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// hangUpCases cover queue positions, and clients that disconnect while they wait.
func hangUpCases() []testCase {
	return []testCase{
		{"PositionCountsFromOne", positionCountsFromOne},
		{"AbsentHolderReturnsToItsPosition", absentHolderReturnsToItsPosition},
		{"AbsentHolderIsSkipped", absentHolderIsSkipped},
		{"AbsentHolderThatFitsIsGrantedOnReturn", absentHolderThatFitsIsGrantedOnReturn},
		{"HangUpServesTheQueue", hangUpServesTheQueue},
		{"GraceCountsFromTheHangUp", graceCountsFromTheHangUp},
		{"RevokeCanKeepThePosition", revokeCanKeepThePosition},
		{"CancelKeepsNoPosition", cancelKeepsNoPosition},
		{"GeneratedHolderKeepsNoPosition", generatedHolderKeepsNoPosition},
		{"GrantDropsThePosition", grantDropsThePosition},
		{"DeleteDropsThePositions", deleteDropsThePositions},
	}
}

func (s *sem) position(holder string) int64 {
	s.Helper()
	return s.number(semaphore.Position{Key: s.key, Holder: holder})
}

// hangUp disconnects the waiter's client, and returns a time just before that.
func (w *waiter) hangUp() time.Time {
	w.s.Helper()
	before := time.Now()
	w.HangUp()
	w.wantNoPermit()
	return before
}

// retry repeats the waiter's request and returns its new position.
func (w *waiter) retry() int64 {
	w.s.Helper()
	*w = *w.s.wait(w.request)
	return w.s.position(w.request.Holder)
}

// withinGrace reports whether a position must still be kept. A slow machine can miss the grace period.
func withinGrace(hungUp time.Time) bool { return time.Since(hungUp) < semaphore.HangUpGrace }

// wantReturn retries, and checks that the holder is back at the given position.
func (w *waiter) wantReturn(hungUp time.Time, want int64) {
	w.s.Helper()
	if got := w.retry(); withinGrace(hungUp) {
		equal(w.s, "position of "+w.request.Holder, got, want)
	}
}

func positionCountsFromOne(s *sem) {
	equal(s, "position without a semaphore", s.position("w0"), 0)
	s.create(0)
	queue := s.enqueue(5)
	s.cancel("w2")
	s.resize(1)
	queue[0].granted()
	for holder, want := range map[string]int64{"w0": 0, "w1": 1, "w2": 0, "w3": 2, "w4": 3, "unknown": 0} {
		equal(s, "position of "+holder, s.position(holder), want)
	}
}

func absentHolderReturnsToItsPosition(s *sem) {
	s.create(0)
	queue := s.enqueue(3)
	hungUp := queue[1].hangUp()
	s.wantUsage(0, 0, 2)
	equal(s, "position while absent", s.position("w1"), 0)
	equal(s, "position behind the absent holder", s.position("w2"), 2)
	equal(s, "listed waiters", len(value[*semaphore.WaiterPage](s, semaphore.Waiters{Key: s.key, Count: 10}).Rows), 2)
	queue[0].hangUp()
	queue[0].wantReturn(hungUp, 1)
	queue[1].wantReturn(hungUp, 2)
	queue[1].hangUp()
	queue[1].wantReturn(hungUp, 2)
}

func absentHolderIsSkipped(s *sem) {
	s.create(0)
	queue := s.enqueue(2)
	queue[0].hangUp()
	s.resize(2)
	queue[1].granted()
	s.grant(semaphore.Acquire{Holder: "new"})
}

func absentHolderThatFitsIsGrantedOnReturn(s *sem) {
	s.create(0)
	small := s.wait(semaphore.Acquire{Holder: "small"})
	hungUp := small.hangUp()
	s.resize(2)
	s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	s.wait(semaphore.Acquire{Holder: "large", Permits: 2})
	if small = s.waitUnlessFree(small.request); withinGrace(hungUp) {
		small.granted()
	}
}

func hangUpServesTheQueue(s *sem) {
	s.create(2)
	s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	large := s.wait(semaphore.Acquire{Holder: "large", Permits: 2})
	small := s.wait(semaphore.Acquire{Holder: "small"})
	large.hangUp()
	small.granted()
}

func graceCountsFromTheHangUp(s *sem) {
	s.create(0)
	queue := s.enqueue(3)
	queue[0].hangUp()
	s.sleep(semaphore.HangUpGrace / 2)
	hungUp := queue[1].hangUp()
	s.sleep(semaphore.HangUpGrace / 2)
	queue[1].wantReturn(hungUp, 1)
	equal(s, "position after the grace period", queue[0].retry(), 3)
}

func revokeCanKeepThePosition(s *sem) {
	s.create(0)
	queue := s.enqueue(4)
	s.resize(1)
	hungUp := time.Now()
	s.backend.Revoke(s.key, queue[0].granted(), true)
	s.backend.Revoke(s.key, queue[1].granted(), false)
	queue[2].granted()
	queue[0].wantReturn(hungUp, 1)
	equal(s, "position without keepPosition", queue[1].retry(), 3)
}

func cancelKeepsNoPosition(s *sem) {
	s.create(0)
	queue := s.enqueue(4)
	queue[0].Cancel()
	queue[0].wantNoPermit()
	equal(s, "position after Waiting.Cancel", queue[0].retry(), 4)
	s.cancel("w1")
	queue[1].hangUp()
	equal(s, "position after Cancel and a hang-up", queue[1].retry(), 4)
	queue[2].hangUp()
	equal(s, "Cancel of an absent holder", s.cancel("w2"), 0)
	equal(s, "position after a hang-up and Cancel", queue[2].retry(), 4)
	equal(s, "wait timeouts", s.info().Counters.WaitTimeouts, 0)
}

func generatedHolderKeepsNoPosition(s *sem) {
	s.create(0)
	w := s.wait(semaphore.Acquire{Holder: "generated", GeneratedHolder: true})
	s.enqueue(1)
	w.hangUp()
	w.request.GeneratedHolder = false
	equal(s, "position", w.retry(), 2)
	equal(s, "wait timeouts", s.info().Counters.WaitTimeouts, 0)
}

func grantDropsThePosition(s *sem) {
	s.create(0)
	w := s.wait(semaphore.Acquire{Holder: "a"})
	w.hangUp()
	s.resize(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.enqueue(2)
	s.release("a")
	equal(s, "position", w.retry(), 2)
}

func deleteDropsThePositions(s *sem) {
	s.create(0)
	w := s.wait(semaphore.Acquire{Holder: "a"})
	w.hangUp()
	s.number(semaphore.Delete{Key: s.key})
	s.create(0)
	s.enqueue(2)
	s.cancel("w0")
	equal(s, "position", w.retry(), 2)
}

func fullQueueEvictsTheOldestAbsentHolder(s *sem) {
	limit := Limits().MaxWaiters
	s.create(0)
	defer s.do(semaphore.Delete{Key: s.key})
	queue := s.enqueue(2)
	const clients = 200
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for i := len(queue) + client; i < limit; i += clients {
				s.backend.Do([]semaphore.Request{s.request(semaphore.Acquire{Holder: fmt.Sprint(i), Wait: long})})
			}
		})
	}
	wg.Wait()
	s.wantUsage(0, 0, int64(limit))
	queue[1].hangUp()
	s.sleep(2 * time.Millisecond) // a backend may count in milliseconds
	hungUp := queue[0].hangUp()
	s.wait(semaphore.Acquire{Holder: "new"})
	queue[0].wantReturn(hungUp, 1)
	s.wantRejected(semaphore.CodeQueueFull, queue[1].request)
	s.cancel("new")
	equal(s, "position after the eviction", queue[1].retry(), int64(limit))
}
