package semtest

import (
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// createCases cover explicit and implicit creation.
func createCases() []testCase {
	return []testCase{
		{"CreateAgainChangesNothing", createAgainChangesNothing},
		{"CreateComparesWhatIsGiven", createComparesWhatIsGiven},
		{"ConflictNamesWhatDiffers", conflictNamesWhatDiffers},
		{"ConcurrentCreatesAgree", concurrentCreatesAgree},
		{"AcquireCreates", acquireCreates},
		{"AcquiredSemaphoreIsTemporaryUntilCreated", acquiredSemaphoreIsTemporaryUntilCreated},
		{"UnknownSemaphoreIsReported", unknownSemaphoreIsReported},
		{"MinTokenIsAFloor", minTokenIsAFloor},
	}
}

func createAgainChangesNothing(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.create(1)
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
	s.wantRejected(semaphore.CodeConflict, semaphore.Create{Key: s.key, Capacity: 99})
	s.wantRejected(semaphore.CodeConflict, semaphore.Create{Key: s.key, Capacity: 0})
	s.wantUsage(1, 0, 0)
}

func createComparesWhatIsGiven(s *sem) {
	settings := semaphore.Settings{Lease: semaphore.Some(4 * time.Second), MaxHold: semaphore.Some(time.Minute)}
	s.create(3, settings)
	s.create(3)
	s.create(3, settings)
	s.create(3, semaphore.Settings{Lease: settings.Lease})
	for _, other := range []semaphore.Settings{
		{Lease: semaphore.Some(5 * time.Second)},
		{MaxLease: semaphore.Some(5 * time.Second)},
		{Quarantine: semaphore.Some(time.Second)},
		{Idle: semaphore.Some(time.Hour)},
	} {
		s.wantRejected(semaphore.CodeConflict, semaphore.Create{Key: s.key, Capacity: 3, Settings: other})
		s.mustCreate(semaphore.Create{Key: s.key, Capacity: 9, Settings: other, IfAbsent: true})
	}
	i := s.info()
	equal(s, "capacity", i.Capacity, 3)
	equal(s, "settings", i.Settings, settings)
}

func conflictNamesWhatDiffers(s *sem) {
	s.create(2, semaphore.Settings{Lease: semaphore.Some(4 * time.Second), Idle: semaphore.Some(time.Hour)})
	differs := func(from semaphore.Create, want string) {
		s.Helper()
		from.Key = s.key
		reply := s.do(from)
		s.wantCode(semaphore.CodeConflict, reply)
		equal(s, "error", reply.Err.Error(), "CONFLICT this semaphore exists with "+want)
	}
	differs(semaphore.Create{Capacity: 3}, "CAPACITY 2, but the request has CAPACITY 3")
	differs(semaphore.Create{Capacity: 2, Settings: semaphore.Settings{Lease: semaphore.Some(10 * time.Second), Idle: semaphore.Some(time.Hour)}},
		"LEASE 4000, but the request has LEASE 10000")
	differs(semaphore.Create{Capacity: 0, Settings: semaphore.Settings{MaxHold: semaphore.Some(time.Minute), Quarantine: semaphore.Some(0)}},
		"CAPACITY 2, no MAXHOLD, but the request has CAPACITY 0, MAXHOLD 60000")
	differs(semaphore.Create{Capacity: 2, Settings: semaphore.Settings{MaxLease: semaphore.Some(time.Second)}},
		"no MAXLEASE, but the request has MAXLEASE 1000") // which the stored LEASE would not allow either
}

func concurrentCreatesAgree(s *sem) {
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() { s.do(semaphore.Create{Key: s.key, Capacity: 4}) })
	}
	all.Wait()
	s.wantUsage(0, 4, 0)
}

func acquireCreates(s *sem) {
	s.wantRejected(semaphore.CodeNoSem, s.request(semaphore.Acquire{Holder: "a"}))
	s.wantRejected(semaphore.CodeTooMany, s.request(semaphore.Acquire{Holder: "a", Permits: 3, Create: true, Capacity: 2}))
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})

	s.grant(semaphore.Acquire{Holder: "a", Create: true, Capacity: 2})
	s.grant(semaphore.Acquire{Holder: "b", Create: true, Capacity: 5})
	s.wantNoPermit(semaphore.Acquire{Holder: "c", Create: true, Capacity: 5})
	equal(s, "capacity", s.info().Capacity, 2)
}

func acquiredSemaphoreIsTemporaryUntilCreated(s *sem) {
	s.grant(semaphore.Acquire{Holder: "a", Create: true, Capacity: 2})
	equal(s, "idle", s.info().Settings.Idle, semaphore.Some(Limits().DefaultIdle))
	reply := s.do(semaphore.Create{Key: s.key, Capacity: 3, Settings: semaphore.Settings{Idle: semaphore.Some(time.Hour)}})
	s.wantCode(semaphore.CodeConflict, reply) // its default IDLE is not a conflict
	equal(s, "error", reply.Err.Error(), "CONFLICT this semaphore exists with CAPACITY 2, but the request has CAPACITY 3")
	s.create(2)
	equal(s, "idle", s.info().Settings.Idle, semaphore.OptionalDuration{})
	s.wantUsage(1, 1, 0)
}

func unknownSemaphoreIsReported(s *sem) {
	for _, r := range []semaphore.Request{
		s.request(semaphore.Acquire{Holder: "a"}),
		s.request(semaphore.Acquire{Holder: "a", Wait: long}),
		semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(3)},
		semaphore.Inspect{Key: s.key},
		semaphore.Holders{Key: s.key, Count: 1},
		semaphore.Waiters{Key: s.key, Count: 1},
		semaphore.Reconcile{Key: s.key},
	} {
		s.wantRejected(semaphore.CodeNoSem, r)
	}
	equal(s, "release", s.release("a"), 0)
	equal(s, "renew", s.renew("a", long), 0)
	equal(s, "cancel", s.cancel("a"), 0)
	equal(s, "check", s.check(&semaphore.Grant{Holder: "a", Token: 1}), 0)
	equal(s, "delete", s.number(semaphore.Delete{Key: s.key}), 0)
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})
}

func minTokenIsAFloor(s *sem) {
	floor := time.Now().Add(10 * time.Minute).UnixMicro()
	s.mustCreate(semaphore.Create{Key: s.key, Capacity: 2, MinToken: floor})
	reported := s.info().MinToken
	if reported < floor {
		s.Fatalf("min token: got %d, want at least %d", reported, floor)
	}

	first := s.grant(semaphore.Acquire{Holder: "a"})
	if first.Token <= reported {
		s.Fatalf("token: got %d, want more than %d", first.Token, reported)
	}
	s.wantLargerToken(first, s.grant(semaphore.Acquire{Holder: "b"}))
}
