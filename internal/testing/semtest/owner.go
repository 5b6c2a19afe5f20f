package semtest

import (
	"slices"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// ownerCases cover processes that use the same holder ID.
func ownerCases() []testCase {
	return []testCase{
		{"OwnerKeepsOthersFromItsGrant", ownerKeepsOthersFromItsGrant},
		{"OwnerKeepsOthersFromItsWait", ownerKeepsOthersFromItsWait},
		{"OwnerCannotUseAHolderWithoutOwner", ownerCannotUseAHolderWithoutOwner},
		{"RequestWithoutOwnerMatchesAnyOwner", requestWithoutOwnerMatchesAnyOwner},
		{"FreshTakesOverTheGrant", freshTakesOverTheGrant},
		{"FreshFromTheOwnerIsAReplay", freshFromTheOwnerIsAReplay},
		{"FreshTakesOverTheWait", freshTakesOverTheWait},
		{"OwnerRestrictsOnlyTheCancelOfAPosition", ownerRestrictsOnlyTheCancelOfAPosition},
		{"OwnerIsNotListed", ownerIsNotListed},
		{"ForcedReleaseNeedsTheOwnerAndNamesTheGrant", forcedReleaseNeedsTheOwnerAndNamesTheGrant},
	}
}

func (s *sem) releaseAs(owner, holder string) int64 {
	s.Helper()
	return s.number(semaphore.Release{Key: s.key, Holder: holder, Owner: owner})
}

func (s *sem) cancelAs(owner, holder string) int64 {
	s.Helper()
	return s.number(semaphore.Cancel{Key: s.key, Holder: holder, Owner: owner})
}

// wantInUse checks that the owner can neither acquire, cancel nor release for the holder.
func (s *sem) wantInUse(owner, holder string) {
	s.Helper()
	s.wantRejected(semaphore.CodeInUse, s.request(semaphore.Acquire{Holder: holder, Owner: owner}))
	s.wantRejected(semaphore.CodeInUse, s.request(semaphore.Acquire{Holder: holder, Owner: owner, Wait: long}))
	equal(s, "cancel by "+owner, s.cancelAs(owner, holder), 0)
	equal(s, "release by "+owner, s.releaseAs(owner, holder), 0)
}

func ownerKeepsOthersFromItsGrant(s *sem) {
	s.create(4)
	owner := strings.Repeat("p", semaphore.MaxName)
	request := semaphore.Acquire{Holder: "a", Owner: owner, Permits: 3, Lease: long}
	first := s.grant(request)
	s.wantInUse("other", "a")
	s.renew("a", long)
	s.wantInUse("other", "a")
	equal(s, "release by another owner with the token",
		s.number(semaphore.Release{Key: s.key, Holder: "a", Token: first.Token, Owner: "other"}), 0)

	again := s.grant(request)
	equal(s, "replayed", again.Replayed, true)
	equal(s, "token", again.Token, first.Token)
	if !slices.Equal(again.Slots, first.Slots) {
		s.Fatalf("slots: got %v, want %v", again.Slots, first.Slots)
	}

	equal(s, "release by the owner", s.releaseAs(owner, "a"), 1)
	s.grant(semaphore.Acquire{Holder: "a", Owner: "other"})
}

func ownerKeepsOthersFromItsWait(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "first"})
	older := s.wait(semaphore.Acquire{Holder: "a", Owner: "p1"})
	behind := s.wait(semaphore.Acquire{Holder: "b", Owner: "p1"})
	s.wantInUse("p2", "a")
	older.wantNoReply()

	newer := s.wait(older.request)
	older.wantRejected(semaphore.CodeSuperseded)
	equal(s, "release", s.release("first"), 1)
	newer.granted()
	s.wantInUse("p2", "a")

	equal(s, "cancel by the owner", s.cancelAs("p1", "b"), 1)
	behind.wantNoPermit()
	equal(s, "release by the owner", s.releaseAs("p1", "a"), 1)
}

func ownerCannotUseAHolderWithoutOwner(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.wait(semaphore.Acquire{Holder: "b"})
	s.wantInUse("p1", "a")
	s.wantInUse("p1", "b")
	s.wantUsage(1, 0, 1)
}

func requestWithoutOwnerMatchesAnyOwner(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a", Owner: "p1"})
	equal(s, "replayed", s.grant(semaphore.Acquire{Holder: "a"}).Replayed, true)
	equal(s, "replayed to the owner", s.grant(semaphore.Acquire{Holder: "a", Owner: "p1"}).Replayed, true)

	// Unlike a replay, a new token or a newer wait belongs to whoever asked for it.
	s.grant(semaphore.Acquire{Holder: "a", NewToken: true})
	s.wantInUse("p1", "a")
	older := s.wait(semaphore.Acquire{Holder: "b", Owner: "p1"})
	s.wait(semaphore.Acquire{Holder: "b"})
	older.wantRejected(semaphore.CodeSuperseded)
	s.wantInUse("p1", "b")

	s.wait(semaphore.Acquire{Holder: "c", Owner: "p1"})
	equal(s, "cancel", s.cancel("c"), 1)
	s.grant(semaphore.Acquire{Holder: "a", Owner: "p1", NewToken: true})
	equal(s, "release", s.release("a"), 1)
}

func freshTakesOverTheGrant(s *sem) {
	s.create(1)
	old := s.grant(semaphore.Acquire{Holder: "a", Owner: "p1"})
	fresh := s.grant(semaphore.Acquire{Holder: "a", Owner: "p2", NewToken: true})
	s.wantLargerToken(old, fresh)
	s.wantInUse("p1", "a")
	equal(s, "release by the new owner", s.releaseAs("p2", "a"), 1)
}

func freshFromTheOwnerIsAReplay(s *sem) {
	s.create(1)
	for _, owner := range []string{"p1", "p2"} { // p1 gets a new grant, and p2 takes it over
		request := semaphore.Acquire{Holder: "a", Owner: owner, NewToken: true}
		first := s.grant(request)
		equal(s, "first copy replayed", first.Replayed, false)

		late := s.grant(request)
		equal(s, "late copy replayed", late.Replayed, true)
		equal(s, "token", late.Token, first.Token)
		equal(s, "check", s.check(first), 1)
	}
}

func freshTakesOverTheWait(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "first"})
	older := s.wait(semaphore.Acquire{Holder: "a", Owner: "p1"})
	s.wait(semaphore.Acquire{Holder: "behind"})

	// A request that does not wait has no use for the position.
	s.wantNoPermit(semaphore.Acquire{Holder: "a", Owner: "p2", NewToken: true})
	s.wantInUse("p2", "a")

	newer := s.wait(semaphore.Acquire{Holder: "a", Owner: "p2", NewToken: true})
	older.wantRejected(semaphore.CodeSuperseded)
	s.wantInUse("p1", "a")
	equal(s, "release", s.release("first"), 1)
	newer.granted()
	equal(s, "release by the new owner", s.releaseAs("p2", "a"), 1)
}

func ownerRestrictsOnlyTheCancelOfAPosition(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "first"})
	w := s.wait(semaphore.Acquire{Holder: "a", Owner: "p1"})
	s.wait(semaphore.Acquire{Holder: "behind"})

	// A process that restarts has a new owner ID, and must not have to wait for its old position to expire.
	hungUp := w.hangUp()
	equal(s, "cancel by another owner", s.cancelAs("p2", "a"), 0)
	w.request.Owner = "p2"
	w.wantReturn(hungUp, 1)

	w.hangUp()
	equal(s, "cancel by the owner", s.cancelAs("p2", "a"), 0)
	equal(s, "position after the cancel", w.retry(), 2)
}

func ownerIsNotListed(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a", Owner: "p1", Label: "first"})
	s.wait(semaphore.Acquire{Holder: "b", Owner: "p2", Label: "second"})

	holder := value[*semaphore.HolderPage](s, semaphore.Holders{Key: s.key, Count: 1}).Rows[0]
	equal(s, "texts of the holder", [3]string{holder.Holder, holder.Label, holder.Group}, [3]string{"a", "first", ""})
	waiter := value[*semaphore.WaiterPage](s, semaphore.Waiters{Key: s.key, Count: 1}).Rows[0]
	equal(s, "texts of the waiter", [3]string{waiter.Holder, waiter.Label, waiter.Group}, [3]string{"b", "second", ""})
}

func forcedReleaseNeedsTheOwnerAndNamesTheGrant(s *sem) {
	replies := s.backend.Do([]semaphore.Request{
		semaphore.Acquire{Key: s.key, Create: true, Capacity: 1, Holder: "h", Permits: 1, Lease: long, Owner: "p1", Label: "nightly"},
	})
	token := replies[0].Value.(*semaphore.Grant).Token

	equal(s, "release with another owner", s.number(semaphore.Release{Key: s.key, Holder: "h", Owner: "p2", Force: true}), 0)
	equal(s, "release with another token", s.number(semaphore.Release{Key: s.key, Holder: "h", Token: token + 1, Force: true}), 0)

	replies = s.backend.Do([]semaphore.Request{semaphore.Release{Key: s.key, Holder: "h", Token: token, Force: true}})
	if replies[0].Released == nil {
		s.Fatalf("got %+v, want a description of the grant", replies[0])
	}
	equal(s, "the released grant", *replies[0].Released, semaphore.Released{Token: token, Label: "nightly"})
}
