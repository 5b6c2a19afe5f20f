package semtest

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

// provisionalCases cover the capacity and IDLE of a semaphore that an Acquire created.
func provisionalCases() []testCase {
	return []testCase{
		{"SmallerCapacityConflicts", smallerCapacityConflicts},
		{"LargerCapacityRunsUnderTheLimit", largerCapacityRunsUnderTheLimit},
		{"KnownHoldersGetNoCapacityConflict", knownHoldersGetNoCapacityConflict},
		{"CreateAndResizeSettleTheSemaphore", createAndResizeSettleTheSemaphore},
		{"OtherChangesLeaveTheCapacityToClients", otherChangesLeaveTheCapacityToClients},
	}
}

func withCapacity(holder string, capacity int64) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Create: true, Capacity: capacity, Lease: long}
}

func smallerCapacityConflicts(s *sem) {
	s.grant(withCapacity("a", 2))
	reply := s.do(s.request(withCapacity("b", 1)))
	s.wantCode(semaphore.CodeConflict, reply)
	equal(s, "message", reply.Err.Error(), semaphore.CapacityConflict(s.key, 2, 1).Error())
	s.wantUsage(1, 1, 0)
	s.grant(semaphore.Acquire{Holder: "b"})
}

func largerCapacityRunsUnderTheLimit(s *sem) {
	s.grant(withCapacity("a", 2))
	s.grant(withCapacity("b", 5))
	s.wantNoPermit(withCapacity("c", 5))
	s.wantNoPermit(withCapacity("c", 2))
}

func knownHoldersGetNoCapacityConflict(s *sem) {
	s.grant(withCapacity("a", 2))
	s.grant(withCapacity("b", 2))
	equal(s, "replayed", s.grant(withCapacity("a", 1)).Replayed, true)
	first := s.wait(withCapacity("c", 2))
	second := s.wait(withCapacity("c", 1))
	first.wantRejected(semaphore.CodeSuperseded)
	hungUp := second.hangUp()
	if reply := s.do(second.request); withinGrace(hungUp) {
		s.wantQueued(reply, second.request)
	}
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
