package semtest

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// settingsCases cover MAXLEASE, MAXHOLD, MAXWAITERS and changes of settings.
func settingsCases() []testCase {
	return []testCase{
		{"LeaseAboveMaxLeaseIsRejected", leaseAboveMaxLeaseIsRejected},
		{"MaxLeaseCapsTheDefaultLease", maxLeaseCapsTheDefaultLease},
		{"MaxHoldCapsEveryLease", maxHoldCapsEveryLease},
		{"MaxHoldExcludesPersist", maxHoldExcludesPersist},
		{"LowerMaxWaitersApplies", lowerMaxWaitersApplies},
		{"MaxWaitersIgnoresRetriesAndAbsentHolders", maxWaitersIgnoresRetriesAndAbsentHolders},
		{"ContradictorySettingsAreRejected", contradictorySettingsAreRejected},
		{"ResizeChangesSettingsForLaterGrants", resizeChangesSettingsForLaterGrants},
	}
}

func leaseAboveMaxLeaseIsRejected(s *sem) {
	const limit = 100 * time.Second
	s.create(2, semaphore.Settings{MaxLease: semaphore.Some(limit)})
	for _, lease := range []time.Duration{limit + time.Millisecond, semaphore.Persist} {
		s.wantRejected(semaphore.CodeInvalid, s.request(semaphore.Acquire{Holder: "a", Lease: lease}))
		s.wantRejected(semaphore.CodeInvalid, s.request(semaphore.Acquire{Holder: "a", Lease: lease, Wait: long}))
	}
	s.wantUsage(0, 2, 0)

	g := s.grant(semaphore.Acquire{Holder: "a", Lease: limit})
	for _, lease := range []time.Duration{limit + time.Millisecond, semaphore.Persist} {
		s.wantRejected(semaphore.CodeInvalid, semaphore.Renew{Key: s.key, Holder: "a", Lease: lease})
	}
	equal(s, "check", s.check(g), 1)
	equal(s, "renewals", s.info().Counters.Renewals, 0)
}

func maxLeaseCapsTheDefaultLease(s *sem) {
	s.create(1, semaphore.Settings{MaxLease: semaphore.Some(100 * time.Millisecond)})
	began := time.Now()
	s.awaitExpiry(s.grant(semaphore.Acquire{Holder: "a"}), began, 100*time.Millisecond)
}

func maxHoldCapsEveryLease(s *sem) {
	const hold = 700 * time.Millisecond
	s.create(1, semaphore.Settings{MaxHold: semaphore.Some(hold)})
	began := time.Now()
	g := s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	if g.Lease > hold {
		s.Fatalf("first lease: got %v, want at most %v", g.Lease, hold)
	}
	s.sleep(100 * time.Millisecond)
	// A stalled machine may come too late to renew at all; then the answer is 0, which is right too.
	if left := s.renew("a", long); left > (hold - 100*time.Millisecond).Milliseconds() {
		s.Fatalf("renew: got %d ms, want what is left of %v", left, hold)
	}
	s.awaitExpiry(g, began, hold)
	equal(s, "renew at the end", s.renew("a", long), 0)
	s.wantUsage(0, 1, 0)
}

func maxHoldExcludesPersist(s *sem) {
	s.create(1, semaphore.Settings{MaxHold: semaphore.Some(long)})
	s.wantRejected(semaphore.CodeInvalid, s.request(semaphore.Acquire{Holder: "a", Lease: semaphore.Persist}))
	s.grant(semaphore.Acquire{Holder: "a"})
	s.wantRejected(semaphore.CodeInvalid, semaphore.Renew{Key: s.key, Holder: "a", Lease: semaphore.Persist})
	s.wantUsage(1, 0, 0)
}

func lowerMaxWaitersApplies(s *sem) {
	s.create(0, semaphore.Settings{MaxWaiters: semaphore.SomeInt(2)})
	s.enqueue(1)
	s.wantRejected(semaphore.CodeQueueFull, s.request(semaphore.Acquire{Holder: "b", Wait: long, MaxWaiters: 1}))
	s.wait(semaphore.Acquire{Holder: "b", Wait: long, MaxWaiters: 2})
	for _, limit := range []int64{0, 3} {
		s.wantRejected(semaphore.CodeQueueFull, s.request(semaphore.Acquire{Holder: "c", Wait: long, MaxWaiters: limit}))
	}
	s.wantNoPermit(semaphore.Acquire{Holder: "c"})

	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Settings: semaphore.Settings{MaxWaiters: semaphore.SomeInt(0)}})
	equal(s, "settings", s.info().Settings, semaphore.Settings{})
	s.wait(semaphore.Acquire{Holder: "c", Wait: long})
	s.wantUsage(0, 0, 3)
}

func maxWaitersIgnoresRetriesAndAbsentHolders(s *sem) {
	s.create(0, semaphore.Settings{MaxWaiters: semaphore.SomeInt(1)})
	first := s.wait(semaphore.Acquire{Holder: "a", Wait: long})
	retry := s.wait(first.request)
	first.wantRejected(semaphore.CodeSuperseded)
	retry.hangUp()
	s.wait(semaphore.Acquire{Holder: "b", Wait: long})
	s.wantRejected(semaphore.CodeQueueFull, s.request(retry.request))
	s.wantUsage(0, 0, 1)
}

func contradictorySettingsAreRejected(s *sem) {
	contradictory := semaphore.Settings{Lease: semaphore.Some(2 * time.Second), MaxLease: semaphore.Some(time.Second)}
	s.wantRejected(semaphore.CodeInvalid, semaphore.Create{Key: s.key, Capacity: 1, Settings: contradictory})
	s.wantRejected(semaphore.CodeNoSem, semaphore.Inspect{Key: s.key})

	s.create(1, semaphore.Settings{MaxLease: contradictory.MaxLease})
	s.wantRejected(semaphore.CodeInvalid, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(5), Settings: semaphore.Settings{Lease: contradictory.Lease}})
	i := s.info()
	equal(s, "capacity", i.Capacity, 1)
	equal(s, "lease", i.Settings.Lease, semaphore.OptionalDuration{})
}

func resizeChangesSettingsForLaterGrants(s *sem) {
	s.create(2)
	before := s.grant(semaphore.Acquire{Holder: "before", Lease: 2 * long})
	r := semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(3), Settings: semaphore.Settings{
		Lease: semaphore.Some(time.Minute), MaxLease: semaphore.Some(long), MaxHold: semaphore.Some(2 * long),
		Quarantine: semaphore.Some(time.Second), Idle: semaphore.Some(long), MaxWaiters: semaphore.SomeInt(7),
	}}
	equal(s, "usage", value[semaphore.Usage](s, r), semaphore.Usage{Capacity: 3, InUse: 1, Available: 2})
	equal(s, "settings", s.info().Settings, r.Settings)
	equal(s, "check of the live grant", s.check(before), 1)
	if g := s.grant(semaphore.Acquire{Holder: "before"}); g.Lease <= long {
		s.Fatalf("live lease: got %v, want it left as it was, above %v", g.Lease, long)
	}
	if g := s.grant(semaphore.Acquire{Holder: "after"}); g.Lease > time.Minute {
		s.Fatalf("later lease: got %v, want at most %v", g.Lease, time.Minute)
	}
	equal(s, "settings of a resize without any", s.resize(4), semaphore.Usage{Capacity: 4, InUse: 2, Available: 2})
	equal(s, "settings", s.info().Settings, r.Settings)
}

// oldGrantCases cover what the settings mean for a grant that is reissued, or that is older than they are.
func oldGrantCases() []testCase {
	return []testCase{
		{"FreshDoesNotEvadeMaxHold", freshDoesNotEvadeMaxHold},
		{"RepeatIsRejectedPastALowerMaxHold", repeatIsRejectedPastALowerMaxHold},
		{"RefusedRenewalKeepsAPromisedLease", refusedRenewalKeepsAPromisedLease},
		{"LowerMaxHoldKeepsAPromisedLease", lowerMaxHoldKeepsAPromisedLease},
		{"LowerMaxHoldEndsPersistAfterOneLease", lowerMaxHoldEndsPersistAfterOneLease},
		{"LowerMaxLeaseKeepsAPromisedLease", lowerMaxLeaseKeepsAPromisedLease},
		{"NewQuarantineCoversOlderGrants", newQuarantineCoversOlderGrants},
		{"RemovedQuarantineFreesOlderGrants", removedQuarantineFreesOlderGrants},
	}
}

func freshDoesNotEvadeMaxHold(s *sem) {
	const hold = time.Second
	s.create(1, semaphore.Settings{MaxHold: semaphore.Some(hold)})
	began := time.Now()
	s.grant(semaphore.Acquire{Holder: "a"})
	b := s.waitUnlessFree(semaphore.Acquire{Holder: "b"})

	testutil.Await(s, func() error {
		reply := s.do(s.request(semaphore.Acquire{Holder: "a", NewToken: true}))
		if g, granted := reply.Value.(*semaphore.Grant); granted && g.Reissued {
			return fmt.Errorf("a still holds after %v", time.Since(began))
		}
		return nil
	})
	b.granted()
	s.notBefore(began, hold)
}

func repeatIsRejectedPastALowerMaxHold(s *sem) {
	const hold = 50 * time.Millisecond
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	s.sleep(2 * hold)
	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{MaxHold: semaphore.Some(hold)}})

	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "a", NewToken: true}))
	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "a"}))
	equal(s, "check", s.check(g), 1)
}

func (s *sem) setMaxHold(hold time.Duration) {
	s.Helper()
	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Settings: semaphore.Settings{MaxHold: semaphore.Some(hold)}})
}

// The holder's work is still running when it learns that it must stop.
func refusedRenewalKeepsAPromisedLease(s *sem) {
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	next := s.wait(semaphore.Acquire{Holder: "b", Wait: long})
	s.sleep(10 * time.Millisecond)
	s.setMaxHold(time.Millisecond)

	for _, lease := range []time.Duration{0, time.Millisecond, long} {
		reply := s.do(semaphore.Renew{Key: s.key, Holder: "a", Lease: lease})
		equal(s, "renewed lease", reply.Value, any(semaphore.Number(0)))
		equal(s, "reason", reply.LeaseReason, semaphore.LeaseMaxHold)
	}
	s.sleep(10 * time.Millisecond)
	equal(s, "check", s.check(g), 1)
	s.wantUsage(1, 0, 1)

	s.setMaxHold(0) // or the next grant could expire before the test sees it
	equal(s, "release", s.release("a"), 1)
	next.granted()
}

// The holder may never see the reply to its renewal.
func lowerMaxHoldKeepsAPromisedLease(s *sem) {
	const hold = 500 * time.Millisecond
	s.create(2)
	routine := s.grant(semaphore.Acquire{Holder: "routine", Lease: long})
	explicit := s.grant(semaphore.Acquire{Holder: "explicit", Lease: long})
	s.setMaxHold(hold)

	if left := max(s.renew("routine", 0), s.renew("explicit", long)); left > hold.Milliseconds() {
		s.Fatalf("renew: got %d ms, want what is left of %v", left, hold)
	}
	s.sleep(hold + 100*time.Millisecond)
	equal(s, "check after a routine renewal", s.check(routine), 1)
	equal(s, "check after a renewal with a lease", s.check(explicit), 1)
}

func lowerMaxHoldEndsPersistAfterOneLease(s *sem) {
	const lease = 200 * time.Millisecond
	s.create(1, semaphore.Settings{Lease: semaphore.Some(lease)})
	g := s.grant(semaphore.Acquire{Holder: "a", Lease: semaphore.Persist})
	s.sleep(10 * time.Millisecond)
	s.setMaxHold(time.Millisecond)

	began := time.Now()
	equal(s, "renewed lease", s.renew("a", 0), 0)
	s.awaitExpiry(g, began, lease)
}

// The holder may never see the reply to its renewal.
func lowerMaxLeaseKeepsAPromisedLease(s *sem) {
	const limit = 100 * time.Millisecond
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{MaxLease: semaphore.Some(limit)}})

	equal(s, "renewed lease", s.renew("a", 0), limit.Milliseconds())
	s.sleep(2 * limit)
	equal(s, "check", s.check(g), 1)

	began := time.Now()
	s.renew("a", limit)
	s.awaitExpiry(g, began, limit)
}

// grantAndResize gives the holder "a" a short lease, and changes the settings before that can end.
func (s *sem) grantAndResize(settings semaphore.Settings) {
	s.Helper()
	acquire := s.request(semaphore.Acquire{Holder: "a", Lease: 100 * time.Millisecond})
	replies := s.backend.Do([]semaphore.Request{acquire, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(1), Settings: settings}})
	s.wantGrant(replies[0], acquire)
	equal(s, "error of the resize", replies[1].Err, nil)
}

func newQuarantineCoversOlderGrants(s *sem) {
	s.create(1)
	s.grantAndResize(semaphore.Settings{Quarantine: semaphore.Some(long)})
	s.sleep(200 * time.Millisecond)
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
	equal(s, "quarantined", s.info().Quarantined, 1)
}

func removedQuarantineFreesOlderGrants(s *sem) {
	s.create(1, semaphore.Settings{Quarantine: semaphore.Some(long)})
	s.grantAndResize(semaphore.Settings{Quarantine: semaphore.Some(0)})
	s.sleep(200 * time.Millisecond)
	s.grant(semaphore.Acquire{Holder: "b"})
}
