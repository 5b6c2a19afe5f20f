package semtest

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// inspectCases cover counters and listings.
func inspectCases() []testCase {
	return []testCase{
		{"CountersAreExact", countersAreExact},
		{"InfoReportsTheState", infoReportsTheState},
		{"HoldersAreListedInPages", holdersAreListedInPages},
		{"HoldersAreListedWithTheirSlots", holdersAreListedWithTheirSlots},
		{"WaitersAreListedInQueueOrder", waitersAreListedInQueueOrder},
		{"ScanSeesEachOnce", scanSeesEachOnce},
		{"RejectionsChangeNothing", rejectionsChangeNothing},
	}
}

func countersAreExact(s *sem) {
	s.create(1)
	s.grant(semaphore.Acquire{Holder: "a"})
	s.grant(semaphore.Acquire{Holder: "a"}) // a replay does not count as a grant
	s.wantNoPermit(semaphore.Acquire{Holder: "x"})
	late := s.timesOut("y")

	// Only this time is certain to count as waiting. A part of y's wait has passed on its way to the queue.
	const wait = 50 * time.Millisecond
	w := s.wait(semaphore.Acquire{Holder: "w", Lease: long})
	s.sleep(wait + time.Millisecond) // Redis mode rounds times to milliseconds

	s.renew("unknown", long)
	s.release("a")
	s.release("a")

	// Shorten the lease only now. On a slow machine it could have expired before the grant was delivered.
	g := w.granted()
	began := time.Now()
	s.renew("w", 100*time.Millisecond)
	s.awaitExpiry(g, began, 100*time.Millisecond)

	got := s.info().Counters
	waited, held := got.WaitTotal, got.HeldTotal
	got.WaitTotal, got.HeldTotal = 0, 0
	equal(s, "counters", got, semaphore.Counters{
		GrantsImmediate: 1, GrantsWaited: 1, Refused: 1 + late, WaitTimeouts: 1, Releases: 1, Renewals: 1, Expirations: 1,
	})
	if waited < wait || held < 100*time.Millisecond {
		s.Fatalf("waited %v, held %v in all, want at least %v and 100ms", waited, held, wait)
	}
}

func infoReportsTheState(s *sem) {
	settings := semaphore.Settings{Lease: semaphore.Some(time.Minute), Quarantine: semaphore.Some(time.Second)}
	s.create(3, settings)
	i := s.info()
	equal(s, "empty", *i, semaphore.Info{Name: s.key, Usage: semaphore.Usage{Capacity: 3, Available: 3}, FencingRows: 3,
		LastToken: i.LastToken, MinToken: i.MinToken, Revision: i.Revision, Settings: settings})

	s.grant(semaphore.Acquire{Holder: "a", Permits: 2, Lease: long})
	g := s.grant(semaphore.Acquire{Holder: "b", Lease: 2 * long})
	s.wait(semaphore.Acquire{Holder: "c"})
	s.wait(semaphore.Acquire{Holder: "d"})
	s.sleep(20 * time.Millisecond)
	i = s.info()
	equal(s, "usage", i.Usage, semaphore.Usage{Capacity: 3, InUse: 3, Available: 0})
	equal(s, "holders", i.Holders, 2)
	equal(s, "waiters", i.Waiters, 2)
	equal(s, "last token", i.LastToken, g.Token)
	if !i.NextExpiry.Set || i.NextExpiry.Value <= 0 || i.NextExpiry.Value > long {
		s.Fatalf("next expiry: got %v, want the first of the two leases", i.NextExpiry)
	}
	if i.OldestWait < 20*time.Millisecond {
		s.Fatalf("oldest wait: got %v, want at least 20ms", i.OldestWait)
	}
}

func holdersAreListedInPages(s *sem) {
	const holders = 130
	s.create(2 * holders)
	tokens := map[string]int64{}
	for i := range holders {
		g := s.grant(semaphore.Acquire{Holder: fmt.Sprint(i), Permits: 2, Lease: long, Label: fmt.Sprint("pod ", i)})
		tokens[g.Holder] = g.Token
	}
	s.release("0")
	for cursor := uint64(0); ; {
		page := value[*semaphore.HolderPage](s, semaphore.Holders{Key: s.key, Cursor: cursor, Count: 20})
		if len(page.Rows) > 20 {
			s.Fatalf("rows: got %d, want at most 20", len(page.Rows))
		}
		for _, row := range page.Rows {
			equal(s, "token of "+row.Holder, row.Token, tokens[row.Holder])
			equal(s, "permits", row.Permits, 2)
			equal(s, "label", row.Label, "pod "+row.Holder)
			if row.Remaining <= 0 || row.Remaining > long || row.Held < 0 || row.Slot < 0 {
				s.Fatalf("row: got %+v, want one of a live lease of %v", row, long)
			}
			delete(tokens, row.Holder) // so that a duplicate fails
		}
		if cursor = page.Next; cursor == 0 {
			break
		}
	}
	equal(s, "holders not seen", len(tokens), 1) // the one that was released
}

func holdersAreListedWithTheirSlots(s *sem) {
	s.create(400)
	s.grant(semaphore.Acquire{Holder: "gone", Permits: 2, Lease: long})
	s.grant(semaphore.Acquire{Holder: "single", Lease: long})
	s.release("gone")
	s.grant(semaphore.Acquire{Holder: "scattered", Permits: 300, Lease: long})

	page := value[*semaphore.HolderPage](s, semaphore.Holders{Key: s.key, Count: 2, WithSlots: true})
	equal(s, "rows", len(page.Rows), 2)
	equal(s, "slots of single", fmt.Sprint(page.Rows[0].Slots), "[{2 2}]")
	equal(s, "slots of scattered", fmt.Sprint(page.Rows[1].Slots), "[{0 1} {3 300}]")
}

func waitersAreListedInQueueOrder(s *sem) {
	s.create(2)
	s.grant(semaphore.Acquire{Holder: "a", Permits: 2})
	var want, got []string
	for i := range 60 {
		w := s.wait(semaphore.Acquire{Holder: fmt.Sprint("w", i), Permits: 2, Label: "label"})
		want = append(want, w.request.Holder)
	}
	for cursor := uint64(0); ; {
		page := value[*semaphore.WaiterPage](s, semaphore.Waiters{Key: s.key, Cursor: cursor, Count: 25})
		for _, row := range page.Rows {
			got = append(got, row.Holder)
			equal(s, "permits", row.Permits, 2)
			equal(s, "label", row.Label, "label")
			if row.Remaining <= 0 || row.Remaining > long || row.Waited < 0 {
				s.Fatalf("row: got %+v, want one of a wait of %v", row, long)
			}
		}
		if cursor = page.Next; cursor == 0 {
			break
		}
	}
	if !slices.Equal(got, want) {
		s.Fatalf("queue: got %v, want %v", got, want)
	}
}

// scanSeesEachOnce scans while other semaphores are created and deleted.
func scanSeesEachOnce(s *sem) {
	seen := map[string]int{}
	for i := range 70 {
		kept := s.sibling(fmt.Sprint(i))
		kept.create(1)
		seen[kept.key] = 0
	}
	stop := make(chan struct{})
	var noise sync.WaitGroup
	defer noise.Wait()
	defer close(stop)
	noise.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				brief := semaphore.Create{Key: s.key + "/brief" + fmt.Sprint(i%20), Capacity: 1}
				s.backend.Do([]semaphore.Request{brief, semaphore.Delete{Key: brief.Key}})
			}
		}
	})
	for cursor := uint64(0); ; {
		page := value[*semaphore.KeyPage](s, semaphore.Scan{Cursor: cursor, Count: 9})
		for _, key := range page.Keys {
			if _, ours := seen[key]; ours {
				seen[key]++
			}
		}
		if cursor = page.Next; cursor == 0 {
			break
		}
	}
	for key, times := range seen {
		equal(s, "occurrences of "+key, times, 1)
	}
}

func rejectionsChangeNothing(s *sem) {
	s.create(2, semaphore.Settings{MaxLease: semaphore.Some(long)})
	s.grant(semaphore.Acquire{Holder: "a", Lease: long})
	s.wait(semaphore.Acquire{Holder: "w", Permits: 2})
	before := s.info()
	for code, r := range map[semaphore.Code]semaphore.Request{
		semaphore.CodeTooMany:  s.request(semaphore.Acquire{Holder: "b", Permits: 3, Wait: long}),
		semaphore.CodeInvalid:  s.request(semaphore.Acquire{Holder: "b", Lease: long + 1, Wait: long}),
		semaphore.CodeConflict: s.request(semaphore.Acquire{Holder: "a", Permits: 2}),
		semaphore.CodeInUse:    semaphore.Delete{Key: s.key},
	} {
		s.wantRejected(code, r)
	}
	equal(s, "renew of another token", s.number(semaphore.Renew{Key: s.key, Holder: "a", Lease: time.Second, Token: 1}), 0)
	after := s.info()
	after.OldestWait, after.NextExpiry = before.OldestWait, before.NextExpiry
	after.MinToken = before.MinToken // it follows the clock, or the grants of other semaphores
	equal(s, "info", *after, *before)
}
