package semtest

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// clientCapacityCases cover the capacity and IDLE of a semaphore that an Acquire created.
func clientCapacityCases() []testCase {
	return []testCase{
		{"LowerCapacityAppliesWhenItsRequestIsNext", lowerCapacityAppliesWhenItsRequestIsNext},
		{"HigherCapacityAppliesWhenTheOldHoldersHaveLeft", higherCapacityAppliesWhenTheOldHoldersHaveLeft},
		{"OnlyANewGrantSetsACapacity", onlyANewGrantSetsACapacity},
		{"RefusalCountsTheCapacityOfItsRequest", refusalCountsTheCapacityOfItsRequest},
		{"WaiterThatTheCapacityHasLeftBehindIsRejected", waiterThatTheCapacityHasLeftBehindIsRejected},
		{"CreateAndResizeSettleTheSemaphore", createAndResizeSettleTheSemaphore},
		{"OtherChangesLeaveTheCapacityToClients", otherChangesLeaveTheCapacityToClients},
		{"ResetGivesTheCapacityBackToClients", resetGivesTheCapacityBackToClients},
		{"ResetOfAStoppedSemaphoreServesItsWaiters", resetOfAStoppedSemaphoreServesItsWaiters},
		{"HoldersFromBeforeAResetLeaveTheCountsIntact", holdersFromBeforeAResetLeaveTheCountsIntact},
		{"ResetLeavesAnImplicitSemaphoreImplicit", resetLeavesAnImplicitSemaphoreImplicit},
	}
}

func withCapacity(holder string, capacity int64) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Create: true, Capacity: capacity, Lease: long}
}

func lowerCapacityAppliesWhenItsRequestIsNext(s *sem) {
	s.grant(withCapacity("a", 5))
	revision := s.info().Revision
	low := s.wait(withCapacity("low", 1))
	high := s.wait(withCapacity("high", 5))
	s.wantUsage(1, 0, 2)

	s.release("a")
	low.granted()
	s.wantUsage(1, 0, 1)

	s.release("low")
	high.granted()
	s.wantUsage(1, 4, 0)
	equal(s, "revision", s.info().Revision, revision)
}

func higherCapacityAppliesWhenTheOldHoldersHaveLeft(s *sem) {
	const high = 100_000 // in Redis mode, more free permits than an ordinary call may add
	s.grant(withCapacity("old", 2))
	s.grant(withCapacity("a", high))
	large := withCapacity("b", high)
	large.Permits = 3
	waiter := s.wait(large)

	s.release("old")
	waiter.granted()
	s.wantUsage(4, high-4, 0)
}

func onlyANewGrantSetsACapacity(s *sem) {
	s.grant(withCapacity("a", 3))
	s.wantNoPermit(withCapacity("refused", 1))
	equal(s, "replayed", s.grant(withCapacity("a", 1)).Replayed, true)
	s.grant(semaphore.Acquire{Holder: "b", Lease: long})
	s.release("a")
	s.wantUsage(1, 2, 0)
}

func refusalCountsTheCapacityOfItsRequest(s *sem) {
	s.grant(withCapacity("a", 5))
	limitRate := semaphore.Resize{Key: s.key, Settings: semaphore.Settings{Rate: semaphore.NewRate(1, month, 1)}}
	equal(s, "error", s.do(limitRate).Err, nil)
	s.grant(withCapacity("b", 5))

	// The rate refuses all requests from here on, but a lack of permits takes precedence.
	equal(s, "reason with room", s.do(s.request(withCapacity("c", 3))).WaitReason, semaphore.WaitRate)
	equal(s, "reason without room", s.do(s.request(withCapacity("c", 2))).WaitReason, semaphore.WaitCapacity)
	s.wait(withCapacity("c", 2))
	equal(s, "reason of the queue", s.info().WaitReason, semaphore.WaitCapacity)
}

func waiterThatTheCapacityHasLeftBehindIsRejected(s *sem) {
	s.grant(withCapacity("a", 3))
	low := s.wait(withCapacity("low", 1))
	large := s.wait(semaphore.Acquire{Holder: "large", Permits: 2})
	s.release("a")
	low.granted()
	s.release("low")
	large.wantRejected(semaphore.CodeTooMany)
}

func createAndResizeSettleTheSemaphore(s *sem) {
	for _, given := range []semaphore.Settings{{}, {Idle: semaphore.Some(time.Hour)}} {
		for _, r := range []semaphore.Request{
			semaphore.Create{Key: s.key, Capacity: 2, Settings: given},
			semaphore.Create{Key: s.key, Capacity: 2, Settings: given, IfAbsent: true},
			semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(2), Settings: given},
		} {
			s.Logf("%#v", r)
			s.grant(withCapacity("a", 2))
			equal(s, "error", s.do(r).Err, nil)
			equal(s, "operator's capacity", s.grant(withCapacity("b", 1)).OperatorCapacity, 2)
			equal(s, "source", s.info().CapacitySource, semaphore.CapacityFromOperator)
			equal(s, "IDLE", s.info().Settings.Idle, given.Idle)
			s.resize(3)
			equal(s, "IDLE after another Resize", s.info().Settings.Idle, given.Idle)
			s.number(semaphore.Delete{Key: s.key, Force: true})
		}
	}
}

func otherChangesLeaveTheCapacityToClients(s *sem) {
	for _, r := range []semaphore.Request{
		semaphore.Create{Key: s.key, Capacity: 9, IfAbsent: true},
		semaphore.Resize{Key: s.key, Settings: semaphore.Settings{MaxWaiters: semaphore.SomeInt(7)}},
	} {
		s.Logf("%#v", r)
		s.grant(withCapacity("a", 2))
		equal(s, "error", s.do(r).Err, nil)
		equal(s, "operator's capacity", s.grant(withCapacity("b", 2)).OperatorCapacity, 0)

		info := s.info()
		equal(s, "capacity", info.Capacity, 2)
		equal(s, "source", info.CapacitySource, semaphore.CapacityFromClients)
		equal(s, "IDLE", info.Settings.Idle, semaphore.OptionalDuration{})
		s.number(semaphore.Delete{Key: s.key, Force: true})
	}
}

func (s *sem) reset() semaphore.Usage {
	s.Helper()
	return value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Reset: true})
}

func resetGivesTheCapacityBackToClients(s *sem) {
	s.wantRejected(semaphore.CodeNoSem, semaphore.Resize{Key: s.key, Reset: true})
	s.create(1, semaphore.Settings{MaxWaiters: semaphore.SomeInt(7)})
	s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	before := s.info()
	s.wantRejected(semaphore.CodeConflict, semaphore.Resize{Key: s.key, Reset: true, IfRevision: before.Revision + 1})

	equal(s, "usage", s.reset(), semaphore.Usage{Capacity: 1, InUse: 1})
	after := s.info()
	equal(s, "source", after.CapacitySource, semaphore.CapacityFromClients)
	equal(s, "settings", after.Settings, before.Settings)
	equal(s, "the revision has risen", after.Revision > before.Revision, true)

	s.wantNoPermit(semaphore.Acquire{Holder: "without"})
	equal(s, "operator's capacity", s.grant(withCapacity("b", 3)).OperatorCapacity, 0)
	s.wantUsage(2, 1, 0)
}

func resetOfAStoppedSemaphoreServesItsWaiters(s *sem) {
	s.create(0)
	tooLarge := withCapacity("too large", 2)
	tooLarge.Permits = 3
	rejected := s.wait(tooLarge)
	first := s.wait(withCapacity("first", 2))
	second := s.wait(semaphore.Acquire{Holder: "second"})
	third := s.wait(withCapacity("third", 2))

	s.reset()
	rejected.wantRejected(semaphore.CodeTooMany)
	first.granted()
	second.granted()
	s.wantUsage(2, 0, 1)
	s.release("first")
	third.granted()
}

func holdersFromBeforeAResetLeaveTheCountsIntact(s *sem) {
	s.grant(withCapacity("before the resize", 5))
	s.resize(4)
	s.grant(withCapacity("after the resize", 5))
	s.reset()
	s.grant(withCapacity("low", 3))
	high := s.wait(withCapacity("high", 6))

	s.release("before the resize")
	high.granted()
	s.release("after the resize")
	s.wantUsage(2, 1, 0)
	s.release("low")
	s.wantUsage(1, 5, 0)
}

func resetLeavesAnImplicitSemaphoreImplicit(s *sem) {
	s.grant(withCapacity("a", 2))
	s.reset()
	s.wantNoPermit(withCapacity("b", 1))
	equal(s, "IDLE", s.info().Settings.Idle, semaphore.Some(Limits().DefaultIdle))

	s.resize(3)
	s.reset()
	equal(s, "IDLE after an operator's capacity", s.info().Settings.Idle, semaphore.OptionalDuration{})
}
