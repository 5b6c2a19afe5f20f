package semtest

import (
	"github.com/semserver/semserver/semaphore"
)

// revokeCases cover grants that never reached their client.
func revokeCases() []testCase {
	return []testCase{
		{"RevokeFreesThePermits", revokeFreesThePermits},
		{"RevokeServesTheQueue", revokeServesTheQueue},
		{"RevokeOfAWaitersGrant", revokeOfAWaitersGrant},
		{"RevokeTwiceFreesOnce", revokeTwiceFreesOnce},
		{"RevokeAfterARepeatDoesNothing", revokeAfterARepeatDoesNothing},
		{"RevokeAfterARenewalDoesNothing", revokeAfterARenewalDoesNothing},
		{"RevokeOfAReissueDoesNothing", revokeOfAReissueDoesNothing},
		{"RevokeOfAnEarlierGrantDoesNothing", revokeOfAnEarlierGrantDoesNothing},
		{"RevokeChecksTheTicket", revokeChecksTheTicket},
	}
}

// revokeAndSync revokes g and waits until the backend has processed that. Revoke is asynchronous, so it also
// revokes a marker grant and waits for its effect.
func (s *sem) revokeAndSync(g *semaphore.Grant) {
	s.Helper()
	marker := s.sibling("marker")
	marker.mustCreate(semaphore.Create{Key: marker.key, Capacity: 1, IfAbsent: true})
	marked := marker.grant(semaphore.Acquire{Holder: "marker"})
	s.backend.Revoke(s.key, g, false)
	s.backend.Revoke(marker.key, marked, false)
	marker.awaitUsage(0, 1, 0)
}

func revokeFreesThePermits(s *sem) {
	s.create(3)
	g := s.grant(semaphore.Acquire{Holder: "a", Permits: 2})
	s.backend.Revoke(s.key, g, false)
	s.awaitUsage(0, 3, 0)
	equal(s, "check", s.check(g), 0)
	equal(s, "release", s.release("a"), 0)
	s.wantLargerToken(g, s.grant(semaphore.Acquire{Holder: "a", Permits: 3}))
}

func revokeServesTheQueue(s *sem) {
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a"})
	w := s.wait(semaphore.Acquire{Holder: "b"})
	s.backend.Revoke(s.key, g, false)
	s.wantLargerToken(g, w.granted())
	s.wantUsage(1, 0, 0)
}

func revokeOfAWaitersGrant(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	w := s.wait(semaphore.Acquire{Holder: "b"})
	equal(s, "release", s.release("a"), 1)
	s.backend.Revoke(s.key, w.granted(), false)
	s.awaitUsage(0, 1, 0)
}

func revokeTwiceFreesOnce(s *sem) {
	s.create(2)
	s.grant(semaphore.Acquire{Holder: "other"})
	g := s.grant(semaphore.Acquire{Holder: "a"})
	s.backend.Revoke(s.key, g, false)
	s.awaitUsage(1, 1, 0)
	s.revokeAndSync(g)
	s.wantUsage(1, 1, 0)
}

func revokeAfterARepeatDoesNothing(s *sem) {
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a"})
	again := s.grant(semaphore.Acquire{Holder: "a"})
	s.revokeAndSync(g)
	equal(s, "check", s.check(again), 1)
	s.wantUsage(1, 0, 0)
}

func revokeAfterARenewalDoesNothing(s *sem) {
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "renew", s.renew("a", long), long.Milliseconds())
	s.revokeAndSync(g)
	equal(s, "check", s.check(g), 1)
	s.wantUsage(1, 0, 0)
}

// The first process still works when the reply to a takeover is lost, so nobody else may enter.
func revokeOfAReissueDoesNothing(s *sem) {
	s.create(1)
	first := s.grant(semaphore.Acquire{Holder: "a", NewToken: true})
	reissue := s.grant(semaphore.Acquire{Holder: "a", NewToken: true})

	s.revokeAndSync(reissue)
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
	equal(s, "check", s.check(reissue), 1)

	equal(s, "first grant is revocable", first.Revocable(), true)
	equal(s, "reissue is revocable", reissue.Revocable(), false)
	equal(s, "replay is a reissue", s.grant(semaphore.Acquire{Holder: "a"}).Reissued, false)
}

func revokeOfAnEarlierGrantDoesNothing(s *sem) {
	s.create(1)
	old := s.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "release", s.release("a"), 1)
	now := s.grant(semaphore.Acquire{Holder: "a"})
	s.revokeAndSync(old)
	equal(s, "check", s.check(now), 1)

	fresh := s.grant(semaphore.Acquire{Holder: "a", NewToken: true})
	s.revokeAndSync(now)
	equal(s, "check", s.check(fresh), 1)
	s.wantUsage(1, 0, 0)
}

func revokeChecksTheTicket(s *sem) {
	s.create(1)
	g := s.grant(semaphore.Acquire{Holder: "a"})
	if g.Ticket == (semaphore.Ticket{}) {
		s.Fatal("ticket: got none, want that of the request")
	}
	forged := *g
	forged.Ticket.Number++
	s.revokeAndSync(&forged)
	equal(s, "check", s.check(g), 1)
	s.wantUsage(1, 0, 0)
}
