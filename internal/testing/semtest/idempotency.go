package semtest

import (
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// idempotencyCases cover repeated requests of one holder.
func idempotencyCases() []testCase {
	return []testCase{
		{"RepeatGivesTheSameGrant", repeatGivesTheSameGrant},
		{"RepeatIsNotRejectedWhenFull", repeatIsNotRejectedWhenFull},
		{"RepeatWithOtherPermitsIsAConflict", repeatWithOtherPermitsIsAConflict},
		{"RepeatAfterReleaseIsANewGrant", repeatAfterReleaseIsANewGrant},
		{"ConcurrentRepeatsTakeOnePermit", concurrentRepeatsTakeOnePermit},
		{"FreshFencesTheOldProcess", freshFencesTheOldProcess},
		{"RepeatKeepsTheQueuePosition", repeatKeepsTheQueuePosition},
		{"RepeatUsesTheNewerWait", repeatUsesTheNewerWait},
		{"RepeatWithoutWaitKeepsTheWaiter", repeatWithoutWaitKeepsTheWaiter},
		{"HolderIsScopedToItsSemaphore", holderIsScopedToItsSemaphore},
	}
}

func repeatGivesTheSameGrant(s *sem) {
	s.create(3)
	first := s.grant(semaphore.Acquire{Holder: "a", Permits: 2, Lease: long})
	equal(s, "replayed", first.Replayed, false)
	s.sleep(50 * time.Millisecond)

	again := s.grant(semaphore.Acquire{Holder: "a", Permits: 2, Lease: 2 * long, Wait: long})
	equal(s, "replayed", again.Replayed, true)
	equal(s, "token", again.Token, first.Token)
	if !slices.Equal(again.Slots, first.Slots) {
		s.Fatalf("slots: got %v, want %v", again.Slots, first.Slots)
	}
	if again.Lease > long-50*time.Millisecond {
		s.Fatalf("lease: got %v, want what is left of %v", again.Lease, long)
	}
	s.wantUsage(2, 1, 0)
}

func repeatIsNotRejectedWhenFull(s *sem) {
	s.create(1)
	first := s.grant(semaphore.Acquire{Holder: "a"})
	s.wait(semaphore.Acquire{Holder: "b"})
	again := s.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "token", again.Token, first.Token)
	s.wantUsage(1, 0, 1)
}

func repeatWithOtherPermitsIsAConflict(s *sem) {
	s.create(3)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "a", Permits: 2}))
	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "a", Permits: 2, Wait: long}))
	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "a", Permits: 2, NewToken: true}))
	s.wantUsage(1, 2, 0)
}

func repeatAfterReleaseIsANewGrant(s *sem) {
	s.create(1)
	first := s.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "release", s.release("a"), 1)
	second := s.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "replayed", second.Replayed, false)
	s.wantLargerToken(first, second)
}

func concurrentRepeatsTakeOnePermit(s *sem) {
	s.create(3)
	const clients = 20
	replies := make([]semaphore.Reply, clients)
	var done sync.WaitGroup
	for i := range clients {
		done.Go(func() { replies[i] = s.do(s.request(semaphore.Acquire{Holder: "a", Wait: long})) })
	}
	done.Wait()

	tokens, originals := map[int64]bool{}, 0
	for _, reply := range replies {
		g := s.wantGrant(reply, s.request(semaphore.Acquire{Holder: "a"}))
		tokens[g.Token] = true
		if !g.Replayed {
			originals++
		}
	}
	equal(s, "different tokens", len(tokens), 1)
	equal(s, "grants not replayed", originals, 1)
	s.wantUsage(1, 2, 0)
}

func freshFencesTheOldProcess(s *sem) {
	s.create(3)
	s.grant(semaphore.Acquire{Holder: "other"})
	old := s.grant(semaphore.Acquire{Holder: "a", Permits: 2, Lease: 200 * time.Millisecond})
	fresh := s.grant(semaphore.Acquire{Holder: "a", Permits: 2, Lease: long, NewToken: true})

	equal(s, "replayed", fresh.Replayed, false)
	s.wantLargerToken(old, fresh)
	if !slices.Equal(fresh.Slots, old.Slots) {
		s.Fatalf("slots: got %v, want %v", fresh.Slots, old.Slots)
	}
	equal(s, "check of the old grant", s.check(old), 0)
	equal(s, "release of the old grant", s.number(semaphore.Release{Key: s.key, Holder: "a", Token: old.Token}), 0)
	equal(s, "renewal of the old grant", s.number(semaphore.Renew{Key: s.key, Holder: "a", Lease: long, Token: old.Token}), 0)
	s.sleep(250 * time.Millisecond)
	equal(s, "check of the new grant after the old lease", s.check(fresh), 1)
	s.wantUsage(3, 0, 0)
}

func repeatKeepsTheQueuePosition(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	older := s.wait(semaphore.Acquire{Holder: "b", Lease: long})
	behind := s.wait(semaphore.Acquire{Holder: "c"})
	newer := s.wait(semaphore.Acquire{Holder: "b", Lease: 7 * time.Second})

	older.wantRejected(semaphore.CodeSuperseded)
	s.wantUsage(1, 0, 2)
	equal(s, "release", s.release("a"), 1)
	if g := newer.granted(); g.Lease > 7*time.Second {
		s.Fatalf("lease: got %v, want the newer request's 7s", g.Lease)
	}
	behind.wantNoReply()
	older.wantNoReply()
	s.wantUsage(1, 0, 1)
}

func repeatUsesTheNewerWait(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	shortened := s.wait(semaphore.Acquire{Holder: "shortened", Wait: long})
	s.timesOut("shortened")
	shortened.wantRejected(semaphore.CodeSuperseded)
	brief := s.wait(semaphore.Acquire{Holder: "lengthened", Wait: 10 * time.Second})
	lengthened := s.wait(semaphore.Acquire{Holder: "lengthened", Wait: long})

	brief.wantRejected(semaphore.CodeSuperseded)
	row := value[*semaphore.WaiterPage](s, semaphore.Waiters{Key: s.key, Count: 10}).Rows[0]
	equal(s, "head of the queue", row.Holder, "lengthened")
	if row.Remaining <= 10*time.Second {
		s.Fatalf("remaining wait: got %v, want that of the newer request", row.Remaining)
	}
	lengthened.wantNoReply()
	s.wantUsage(1, 0, 1)
}

func repeatWithoutWaitKeepsTheWaiter(s *sem) {
	s.create(3)
	s.grant(semaphore.Acquire{Holder: "a", Permits: 3})
	b := s.wait(semaphore.Acquire{Holder: "b"})
	s.wantNoPermit(semaphore.Acquire{Holder: "b"})
	s.wantRejected(semaphore.CodeConflict, s.request(semaphore.Acquire{Holder: "b", Permits: 2, Wait: long}))
	s.wantUsage(3, 0, 1)
	equal(s, "release", s.release("a"), 1)
	b.granted()
	s.wantUsage(1, 2, 0)
}

func holderIsScopedToItsSemaphore(s *sem) {
	other := s.sibling("other")
	s.create(1)
	other.create(1)
	first := s.grant(semaphore.Acquire{Holder: "a"})
	second := other.grant(semaphore.Acquire{Holder: "a"})
	equal(s, "replayed", second.Replayed, false)
	equal(s, "check on the other semaphore", other.check(first), 0)
	equal(s, "release", s.release("a"), 1)
	other.wantUsage(1, 0, 0)
}
