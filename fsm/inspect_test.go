package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestScanListsSurvivingKeysExactlyOnce(t *testing.T) {
	n := newNode(t)
	for i := range 50 {
		n.at(0, semaphore.Create{Key: fmt.Sprintf("stays-%d", i), Capacity: 1}, semaphore.Create{Key: fmt.Sprintf("goes-%d", i), Capacity: 1})
	}
	seen := make(map[string]int)
	for cursor, i := uint64(0), 0; ; i++ {
		page := n.one(n.at(0, semaphore.Scan{Cursor: cursor, Count: 7})).(*semaphore.KeyPage)
		if len(page.Keys) > 7 {
			t.Fatalf("got %d keys, want at most 7", len(page.Keys))
		}
		for _, key := range page.Keys {
			seen[key]++
		}
		if cursor = page.Next; cursor == 0 {
			break
		}
		n.at(0, semaphore.Delete{Key: fmt.Sprintf("goes-%d", i*5)}, semaphore.Create{Key: fmt.Sprintf("comes-%d", i), Capacity: 1})
	}
	for i := range 50 {
		if got := seen[fmt.Sprintf("stays-%d", i)]; got != 1 {
			t.Errorf("stays-%d: seen %d times, want once", i, got)
		}
	}
}

func TestCursorFromAStaleStateStillFindsTheHolder(t *testing.T) {
	n := newNode(t)
	take := func(holder string) semaphore.Request { return acquire(holder, 1, time.Hour, 0) }
	cursors := map[string]uint64{"first": n.s.CursorBefore("k", "first")}
	n.at(0, semaphore.Create{Key: "k", Capacity: 9}, take("first"), take("stays"), take("returns"))
	for _, holder := range []string{"stays", "returns", "new"} {
		cursors[holder] = n.s.CursorBefore("k", holder)
	}
	n.at(1, release("returns"), take("new"), take("returns"))

	for holder, row := range map[string]int{"first": 0, "stays": 0, "new": 0, "returns": 1} {
		page := n.one(n.at(2, semaphore.Holders{Key: "k", Cursor: cursors[holder], Count: 9})).(*semaphore.HolderPage)
		if len(page.Rows) <= row || page.Rows[row].Holder != holder {
			t.Errorf("got %+v, want %q in row %d", page.Rows, holder, row)
		}
	}
}

func TestHoldersAndWaitersAreListedInPages(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 25})
	for i := range 60 {
		q := acquire(fmt.Sprint(i), 1, time.Hour, time.Minute)
		q.Label = "client"
		n.at(int64(i), q)
	}
	var holders, waiters []string
	for cursor := uint64(0); ; {
		page := n.one(n.at(100, semaphore.Holders{Key: "k", Cursor: cursor, Count: 10})).(*semaphore.HolderPage)
		for _, row := range page.Rows {
			holders = append(holders, row.Holder)
			if row.Label != "client" || row.Permits != 1 || row.Held+row.Remaining != time.Hour {
				t.Errorf("got %+v, want held and remaining to make an hour", row)
			}
		}
		n.at(100, release(fmt.Sprint(len(holders)-1)))
		if cursor = page.Next; cursor == 0 {
			break
		}
	}
	for cursor := uint64(0); ; {
		page := n.one(n.at(100, semaphore.Waiters{Key: "k", Cursor: cursor, Count: 10})).(*semaphore.WaiterPage)
		for _, row := range page.Rows {
			waiters = append(waiters, row.Holder)
			if row.Waited+row.Remaining != time.Minute {
				t.Errorf("got %+v, want waited and remaining to make a minute", row)
			}
		}
		if cursor = page.Next; cursor == 0 {
			break
		}
	}
	// Each page of holders was followed by one release, which moved the head of the queue to the end.
	if got, want := len(holders), 27; got != want || holders[26] != "26" {
		t.Errorf("got %d holders %v, want %d in order", got, holders, want)
	}
	if got, want := len(waiters), 32; got != want || waiters[0] != "28" || waiters[31] != "59" {
		t.Errorf("got %d waiters %v, want 28 … 59", got, waiters)
	}
}

func TestCountersTrackEveryOutcome(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: 1})
	n.at(0, acquire("a", 1, ms(100), 0))        // at once
	n.at(10, acquire("b", 1, ms(100), 0))       // refused
	n.at(10, acquire("b", 1, ms(100), ms(20)))  // times out at 30
	n.at(20, acquire("c", 1, ms(100), ms(200))) // granted at 50
	n.at(40, semaphore.Renew{Key: "k", Holder: "a"})
	n.at(50, release("a")) // held for 50
	n.at(160)              // c's lease ended at 150, held for 100
	n.at(160, acquire("d", 1, ms(100), 0))
	n.at(165, acquire("e", 1, ms(100), ms(200)))
	n.at(170, semaphore.Cancel{Key: "k", Holder: "e"})
	got := n.info(170, "k").Counters
	want := semaphore.Counters{
		GrantsImmediate: 2, GrantsWaited: 1, Refused: 1, WaitTimeouts: 1, WaitTotal: ms(20 + 30 + 5),
		Releases: 1, Renewals: 1, Expirations: 1, HeldTotal: ms(50 + 100),
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	stats := n.s.Stats()
	wantStats := Stats{Semaphores: 1, Holders: 1, Expiring: 1, InUse: 1, Granted: 3, Released: 1, Renewed: 1, Expired: 1, Refused: 1, TimedOut: 1}
	wantStats.Memory = stats.Memory // the model test checks it
	wantStats.SemaphoreMemory = sizeOfSemaphore("k")
	if stats != wantStats {
		t.Errorf("got %+v, want %+v", stats, wantStats)
	}
}

func TestOldestWaitIsFoundBehindAnyNumberOfUrgentWaiters(t *testing.T) {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k"}, acquire("oldest", 1, 0, time.Hour))
	urgent := func(i int) semaphore.Request {
		return semaphore.Acquire{Key: "k", Holder: fmt.Sprint(i), Permits: 1, Wait: time.Hour, Priority: time.Minute}
	}
	var requests []semaphore.Request
	for i := range 2 * semaphore.MaxCount {
		requests = append(requests, urgent(i))
	}
	n.at(10, requests...)
	if got := n.info(30, "k").OldestWait; got != ms(30) {
		t.Errorf("got %v, want 30ms", got)
	}

	n.at(30, semaphore.Cancel{Key: "k", Holder: "oldest"})
	if got := n.info(30, "k").OldestWait; got != ms(20) {
		t.Errorf("got %v, want 20ms", got)
	}
}

func TestPageOfHoldersEndsEarlyIfItHasManyRanges(t *testing.T) {
	// Leave every other slot free, so that each of the large grants has the most ranges that a grant can have.
	const large = 7
	const slots = 2 * large * semaphore.MaxRanges
	n := newNode(t)
	n.at(0, semaphore.Create{Key: "k", Capacity: slots})
	for i := range slots {
		applyAll(t, n.s, 0, acquire(fmt.Sprint(i), 1, time.Hour, 0))
	}
	for i := 0; i < slots; i += 2 {
		applyAll(t, n.s, 0, release(fmt.Sprint(i)))
	}
	cursor := uint64(n.info(0, "k").LastToken)
	for i := range large {
		n.grant(n.at(0, acquire(fmt.Sprint("large", i), semaphore.MaxRanges, time.Hour, 0)))
	}

	var rows []int
	for cursor != 0 {
		request := semaphore.Holders{Key: "k", Cursor: cursor, Count: 100, WithSlots: true}
		page := n.one(n.at(0, request)).(*semaphore.HolderPage)
		rows = append(rows, len(page.Rows))
		cursor = page.Next
	}
	if fmt.Sprint(rows) != "[5 2]" {
		t.Errorf("got pages with %v rows, want 5 and 2", rows)
	}
}
