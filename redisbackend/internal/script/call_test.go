package script

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestRepeatedCallGetsTheStoredReply(t *testing.T) {
	a, b := setup(t, 1)
	g := a.grant(acquire("x"))
	a.want("30000 1 1", semaphore.Renew{Holder: "x"}, semaphore.Check{Holder: "x", Token: g.Token}, release("x"))
	b.want("x@0", acquire("x"))
	a.advance(time.Second)

	writes := func() string {
		return a.redis.InfoMap(t.Context(), "persistence").Item("Persistence", "rdb_changes_since_last_save")
	}
	before := writes()
	again, err := a.send(a.call)
	a.equal(err, nil)
	a.equal(writes() != before, true) // or the server's WAIT would not wait for the replicas
	a.equal(again.Results, a.reply.Results)
	a.equal(again.Age, time.Second)
	a.wantPermits(0, 1)
}

// That happens if the stored reply was evicted.
func TestAcquireThatIsExecutedTwiceGetsTheSameGrant(t *testing.T) {
	a, _ := setup(t, 1)
	for _, fresh := range []bool{false, true} {
		first := a.grant(semaphore.Acquire{Holder: "x", Permits: 1, NewToken: fresh})
		a.equal(a.do(a.call.Ops[0])[0].Value, first)
	}
}

func TestStoredReplyOfABusyServerGetsANewExpiry(t *testing.T) {
	a, _ := setup(t, 1)
	a.raw("PEXPIRE", "k:reply:a", time.Minute.Milliseconds())
	for range 3 {
		a.advance(400 * time.Millisecond)
		a.info()
	}
	a.equal(a.raw("PTTL", "k:reply:a").(int64) > time.Minute.Milliseconds(), true)
}

func TestLateCallDoesNothing(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))
	overtaken, expired := a.call, a.call
	a.want("1", release("x"))
	expired.Number, expired.Deadline = 100, a.now.UnixMilli()-1

	for _, call := range []Call{overtaken, expired} {
		_, err := a.send(call)
		a.equal(err, ErrLate)
	}
	a.wantPermits(1, 0)
}

func TestRunStopsAtKnownHoldersAndAtTheCapacity(t *testing.T) {
	a, _ := setup(t, 4)
	a.want("x@0", acquire("x"))
	a.want("p@1 p@1 q@2 x@0 r@3 nil", acquire("p"), acquire("p"), acquire("q"), acquire("x"), acquire("r"), acquire("s"))
	a.want("1", release("p"))
	a.want("1 1 s@0 x@1 t@2", release("q"), release("x"), acquire("s"), acquire("x"), acquire("t"))
	a.wantPermits(0, 4)
}

func TestBacklogOfExpiredLeasesDefersOperations(t *testing.T) {
	a, _ := setup(t, 1200)
	for i := range 4 {
		var batch []any
		for j := range 300 {
			batch = append(batch, acquire(fmt.Sprint(i, "/", j)))
		}
		a.do(batch...)
	}
	a.advance(time.Minute)
	large := semaphore.Acquire{Holder: "large", Permits: MaxPermits}
	a.want("", large)
	a.equal(a.reply.Unfinished, true)
	a.equal(a.complete(large)[0].Value.(*semaphore.Grant).Holder, "large")
}

func TestNoReplyCountsABacklogOfExpiredLeases(t *testing.T) {
	// These sizes lie on both sides of what one call can expire.
	a, _ := setup(t, 600)
	for holders := 100; holders <= 400; holders += 20 {
		a.complete(numbered(holders/2, acquire)...)
		a.complete(numbered(holders/2, func(holder string) any { return semaphore.Acquire{Holder: "+" + holder, Permits: 2} })...)
		a.advance(time.Minute)
		a.equal(a.complete(semaphore.Inspect{})[0].Value.(*semaphore.Info).InUse, int64(0))
	}

	// The queue is not full, because its waiter's turn has come.
	a.complete(numbered(600, acquire)...)
	a.want("Queued", waitFor(600, "all"))
	a.advance(time.Minute)
	a.equal(a.complete(semaphore.Acquire{Holder: "x", Permits: 1, Wait: time.Hour, MaxWaiters: 1})[0].Err, nil)

	// The holders with the lower CAPACITY are gone.
	a.do(semaphore.Delete{Force: true})
	a.complete(numbered(599, func(holder string) any { return withCapacity(holder, 600) })...)
	a.do(semaphore.Acquire{Holder: "x", Permits: 1, Lease: time.Hour, Create: true, Capacity: 700})
	a.advance(time.Minute)
	a.equal(a.complete(semaphore.Create{Capacity: 700})[0].Err, nil)
}

func TestEachExpiredPermitIsReportedOnce(t *testing.T) {
	for _, holders := range []int{3, 600} {
		a, _ := setup(t, int64(holders))
		a.complete(numbered(holders, acquire)...)
		a.advance(time.Minute)
		var reported int64
		for len(a.do(Replenish{All: true})) == 0 {
			reported += a.reply.Reclaimed
		}
		a.equal(reported+a.reply.Reclaimed+int64(a.reply.Results[0].Value.(semaphore.Number)), int64(holders))

		a.do(acquire("x"))
		a.advance(time.Minute)
		a.do(Maintain{})
		a.equal(a.reply.Reclaimed, int64(1))
		a.want("0", Replenish{All: true})
	}
}

func TestLeaseAndQuarantineIncludeTheirLastMillisecond(t *testing.T) {
	for _, quarantine := range []time.Duration{0, time.Second} {
		a, _ := setup(t, 2)
		a.do(withQuarantine(quarantine))
		check := semaphore.Check{Holder: "x", Token: a.grant(waitFor(2, "x")).Token}
		a.want("Queued", wait("y"))
		a.equal(a.reply.NextCall, 30*time.Second+time.Millisecond)

		a.advance(a.reply.NextCall - time.Microsecond)
		a.want("1", check)
		a.equal(a.holders()[0].Remaining, time.Millisecond)
		a.advance(quarantine)
		a.want("")
		a.wantPermits(0, 2)

		a.advance(time.Microsecond)
		a.want("!y@0 0", check)
	}
}

func TestWaitersGetTheLowestSlots(t *testing.T) {
	a, _ := setup(t, 5)
	a.do(numbered(5, acquire)...)
	a.do(release("0"), release("1"), release("2"), semaphore.Pause{Duration: time.Second}, waitFor(2, "x"), wait("y"))
	a.advance(time.Second)
	a.want("!x@0 !y@2 nil", acquire("z"))
}

func TestFencingRowsFollowTheReleasesOfTheSameCall(t *testing.T) {
	a, _ := setup(t, 5)
	a.do(numbered(5, acquire)...)
	results := a.do(resize(1), release("3"), release("4"), semaphore.Inspect{})
	a.equal(results[3].Value.(*semaphore.Info).FencingRows, int64(3))
}

func TestCapacityAboveTheLimitIsRejected(t *testing.T) {
	a := newFixture(t).server("a")
	const above = MaxCapacity + 1
	a.want("ERR ERR ERR", semaphore.Create{Capacity: above}, semaphore.Reconcile{Adopt: true, Capacity: above}, withCapacity("x", above))
	a.want("x@0 ERR ERR y@1", withCapacity("x", 2), withCapacity("y", above), resize(above), withCapacity("y", MaxCapacity))
}

func TestGrantWithoutCapacityLeavesTheLatestOneInForce(t *testing.T) {
	a := newFixture(t).server("a")
	a.want("x@0 y@1 z@2 1 1", withCapacity("x", 8), withCapacity("y", 32), acquire("z"), release("y"), release("x"))
	a.equal(a.info().Capacity, int64(32))
}

func TestExpiredLeaseDoesNotCountAgainstALowerCapacity(t *testing.T) {
	a := newFixture(t).server("a")
	a.do(semaphore.Acquire{Holder: "x", Permits: 1, Lease: time.Millisecond, Create: true, Capacity: 5})
	a.equal(a.info().InUse, int64(1))
	a.advance(2 * time.Millisecond)
	a.want("y@0", withCapacity("y", 1))
}

func TestIdleCountsFromTheLastUse(t *testing.T) {
	idle := semaphore.Settings{Idle: semaphore.Some(time.Hour)}
	explicit := semaphore.Create{Capacity: 1, Settings: idle}
	for name, tt := range map[string]struct {
		create any
		use    []any
		lasts  time.Duration
	}{
		"short job":     {explicit, []any{acquire("x"), release("x")}, 0},
		"short wait":    {explicit, []any{resize(0), wait("x"), semaphore.Cancel{Holder: "x"}}, 0},
		"expired lease": {explicit, []any{acquire("x")}, 30 * time.Second},
		"end of pause":  {explicit, []any{semaphore.Pause{}}, 0},
		"new IDLE":      {explicit, []any{semaphore.Resize{Settings: idle}}, 0},
		"new rate":      {explicit, []any{withRate(1, semaphore.NewRate(1, time.Second, 0))}, 0},
		"new budget":    {explicit, []any{withBudget(1, semaphore.NewBudget(1, time.Second, 0))}, 0},
		"first create":  {withCapacity("x", 1), []any{explicit}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			a, b := f.server("a"), f.server("b")
			a.do(tt.create)
			a.advance(time.Hour / 2)
			a.do(tt.use...)
			a.advance(tt.lasts + time.Hour)
			b.want("0", Maintain{})
			a.advance(time.Millisecond)
			b.want("nil", Maintain{})
		})
	}
}

func TestSemaphoreWithAHolderOrAWaiterIsNotIdle(t *testing.T) {
	for capacity := range int64(2) {
		a := newFixture(t).server("a")
		a.do(semaphore.Create{Capacity: capacity, Settings: semaphore.Settings{Idle: semaphore.Some(time.Millisecond)}}, wait("x"))
		a.advance(time.Second)
		a.want("0", Maintain{})
	}
}

// A scan would list it again.
func TestSemaphoreKeepsItsPlaceInTheRegistry(t *testing.T) {
	a, _ := setup(t, 1)
	a.raw("ZADD", ":registry", 2, "later")
	a.pass(time.Second)
	a.equal(a.raw("ZRANGE", ":registry", 0, -1), []any{"k", "later"})
}

func TestLeaseEndsAfterQuarantineIsTurnedOff(t *testing.T) {
	a, _ := setup(t, 1)
	setQuarantine := func(d time.Duration) semaphore.Resize {
		return semaphore.Resize{Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{Quarantine: semaphore.Some(d)}}
	}
	a.do(setQuarantine(time.Hour), acquire("x"), setQuarantine(0))
	a.advance(time.Minute)
	a.want("1", semaphore.Delete{})
}

func TestOutOfMemoryRejectsOnlyWhatGrows(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0 Queued", acquire("x"), wait("y"))
	a.raw("CONFIG", "SET", "maxmemory", 1)
	a.call.OutOfMemory = true
	a.do(a.hangUp("y"), wait("y"))
	a.wantQueue("y")
	a.want("{1 1 0}", resize(1))
	a.want("OOM OOM 30000 1 !y@0 1 OOM !Deleted 1 OOM", wait("z"), semaphore.Resize{Capacity: semaphore.SomeInt(2)},
		semaphore.Renew{Holder: "x"}, release("x"), release("y"), acquire("z"), semaphore.Delete{}, semaphore.Create{})
}

func TestTokensIncreaseWhenTheClockGoesBack(t *testing.T) {
	a, _ := setup(t, 1)
	request := semaphore.Acquire{Holder: "x", Permits: 1, Create: true, Capacity: 1}
	first := a.grant(request).Token
	a.advance(-time.Hour)
	a.want("1", semaphore.Delete{Force: true})
	a.equal(a.grant(request).Token, first+1)
	a.raw("FLUSHALL")
	a.call.TokenFloor = first + 1
	a.equal(a.grant(request).Token, first+2)
}

func TestTokensFollowTheClockOnceItHasPassedMinToken(t *testing.T) {
	a, _ := setup(t, 2)
	a.do(semaphore.Create{Capacity: 2, MinToken: a.now.Add(time.Second).UnixMicro()}, acquire("x"))
	a.equal(a.reply.TokensRaised, true)
	a.advance(2 * time.Second)
	a.do(acquire("y"))
	a.equal(a.reply.TokensRaised, false)
}

func TestRevisionDoesNotRepeatAfterALossOfData(t *testing.T) {
	a, _ := setup(t, 1)
	revision := a.info().Revision
	a.raw("FLUSHALL")
	a.advance(time.Second)
	a.want("nil CONFLICT", semaphore.Create{Capacity: 1}, semaphore.Pause{IfRevision: revision})
}

// Lua's own conversion of a number to a string keeps only 14 digits.
func TestLargestTokensAreStoredExactly(t *testing.T) {
	a, _ := setup(t, 2)
	settings := semaphore.Settings{Quarantine: semaphore.Some(time.Hour)}
	a.do(semaphore.Create{Capacity: 2, MinToken: semaphore.MaxMinToken}, semaphore.Resize{Capacity: semaphore.SomeInt(2), Settings: settings})
	a.equal(a.grant(acquire("x")).Token, int64(semaphore.MaxMinToken+1))
	a.equal(a.grant(acquire("y")).Token, int64(semaphore.MaxMinToken+2))
	a.equal(a.info().LastToken, int64(semaphore.MaxMinToken+2))

	// Grants in quarantine are named after their tokens, so rounding would merge these two.
	a.advance(time.Minute)
	a.equal(a.info().Quarantined, int64(2))
	a.wantPermits(0, 2)
}

func TestHolderCannotNameAnInternalMember(t *testing.T) {
	a, _ := setup(t, 3)
	a.want("x@0", semaphore.Acquire{Holder: "x", Permits: 2})
	extra := a.raw("ZRANGE", "k:holders", 0, 0).([]any)[0].(string)
	a.want("0 "+extra+"@2", release(extra), acquire(extra))
	a.equal(a.do(semaphore.Holders{Count: 9})[0].Value.(*semaphore.HolderPage).Rows[1].Holder, extra)
	a.wantPermits(0, 3)
}

// dump returns the content of all keys.
func (f *fixture) dump() map[any]any {
	content := map[any]any{}
	for _, key := range f.raw("KEYS", "*").([]any) {
		content[key] = f.raw("DUMP", key)
	}
	delete(content, ":writes:a") // every call raises its watermark
	return content
}

// The server tells its clients that a call that got WRONGTYPE was not applied.
func TestKeyOfTheWrongTypeFailsACallBeforeAnyWrite(t *testing.T) {
	f := newFixture(t)
	pair := semaphore.Acquire{Holder: "pair", Permits: 2}
	batches := [][]any{
		{release("x"), acquire("z")},
		{release("x"), release("y")},
		{pair, release("x")},
		{pair, wait("z")},
		{acquire("z"), semaphore.Inspect{}},
		{release("x"), semaphore.Delete{Force: true}},
	}
	for _, key := range f.layout.keys("k", "a") {
		for _, batch := range batches {
			for _, quarantine := range []time.Duration{0, time.Hour} {
				f.raw("FLUSHALL")
				a := f.server("a")
				settings := semaphore.Settings{Quarantine: semaphore.Some(quarantine)}
				a.do(semaphore.Create{Capacity: 4, Settings: settings}, acquire("gap"), acquire("x"), acquire("y"), release("gap"))
				f.raw("DEL", key)
				f.raw("SADD", key, "not ours")
				before := f.dump()

				_, err := a.send(a.nextCall(batch...))
				if err == nil {
					if f.dump()[key] != before[key] {
						t.Errorf("%+v has changed %s, although it has the wrong type", batch, key)
					}
					continue // the call does not need this key
				}
				if !strings.HasPrefix(err.Error(), "WRONGTYPE key "+key) {
					t.Errorf("%+v: got %v, want an error that names %s", batch, err, key)
				}
				if !reflect.DeepEqual(f.dump(), before) {
					t.Errorf("%+v has failed on %s after a write", batch, key)
				}
			}
		}
	}
}

func TestUnknownFormatIsRejected(t *testing.T) {
	a, _ := setup(t, 1)
	a.raw("HDEL", "k:meta", StateField)
	a.raw("HSET", "k:meta", "state:2", "")
	a.call.Number++
	if _, err := a.send(a.call); err == nil || !strings.Contains(err.Error(), "k:meta has a format") {
		t.Errorf("got %v, want an error about the format", err)
	}
}

// The library keeps the last state that it has decoded for the next call.
func TestCorruptStateFailsOnlyItsOwnCalls(t *testing.T) {
	a, _ := setup(t, 1)
	a.do(withQuarantine(time.Hour))
	before := a.info()
	intact := a.redis.HGet(t.Context(), "k:meta", StateField).Val()
	const denseBytes = 1 + 13*8
	const sparseIsANumber = "\x01\x00\x07"
	a.raw("HSET", "k:meta", StateField, intact[:denseBytes]+sparseIsANumber)
	if _, err := a.send(a.nextCall(semaphore.Inspect{})); err == nil {
		t.Fatal("a call has accepted the corrupt state")
	}

	a.raw("HSET", "k:meta", StateField, intact)

	a.equal(a.info(), before)
}

// docs/guides/raw-clients.md promises these fields to operators.
func TestSettingsAreReadableWithHGETALL(t *testing.T) {
	a := newFixture(t).server("a")
	wantFields := func(want map[string]string) {
		t.Helper()
		meta := a.redis.HGetAll(t.Context(), "k:meta").Val()
		for name, value := range want {
			if meta[name] != value {
				t.Errorf("%s is %q, want %q", name, meta[name], value)
			}
		}
	}

	a.want("nil", semaphore.Create{Capacity: 0})
	wantFields(map[string]string{"capacity": "0", "lease_ms": ""})

	a.do(semaphore.Resize{Capacity: semaphore.SomeInt(8), Settings: semaphore.Settings{
		Lease:      semaphore.Some(time.Second),
		MaxLease:   semaphore.Some(2 * time.Second),
		MaxHold:    semaphore.Some(3 * time.Second),
		Quarantine: semaphore.Some(4 * time.Second),
		Idle:       semaphore.Some(5 * time.Second),
		MaxWaiters: semaphore.SomeInt(6),
	}})
	wantFields(map[string]string{
		"capacity":      "8",
		"lease_ms":      "1000",
		"max_lease_ms":  "2000",
		"max_hold_ms":   "3000",
		"quarantine_ms": "4000",
		"idle_ms":       "5000",
		"max_waiters":   "6",
	})

	a.do(semaphore.Resize{Settings: semaphore.Settings{MaxWaiters: semaphore.SomeInt(0)}})
	wantFields(map[string]string{"capacity": "8", "max_waiters": ""})

	a.want("1", semaphore.Delete{})
	wantFields(map[string]string{"capacity": "", "lease_ms": ""})

	a.want("x@0 y@1", withCapacity("x", 5), withCapacity("y", 5))
	a.want("z@2", withCapacity("z", 3))
	wantFields(map[string]string{"capacity": "3"})
}

func TestIssuerRefusesToExceedTheCapacity(t *testing.T) {
	a, _ := setup(t, 1)
	a.want("x@0", acquire("x"))

	// Plant the bug that the assertion is there for.
	broken := strings.NewReplacer("Permits.fit(request.permits, limit)", "true", "Repair.ensure_slots(request.permits)", "true").Replace(a.source())
	a.raw("FUNCTION", "LOAD", "REPLACE", broken)
	a.call.Number++
	a.call.Ops = []*Op{{Request: acquire("y"), Ticket: 99}}
	if _, err := a.send(a.call); err == nil || !strings.Contains(err.Error(), "exceed the capacity") {
		t.Errorf("got %v, want a failed assertion", err)
	}
	a.wantPermits(0, 1)
}

func TestTruncatedReplyIsAnError(t *testing.T) {
	a, _ := setup(t, 2)
	a.do(acquire("x"), acquire("y"), wait("z"), release("x"), semaphore.Inspect{}, semaphore.Holders{Count: 9})
	stored := a.raw("GET", "k:reply:a").(string)
	for length := 1; length < len(stored); length++ {
		if _, err := ParseReply([]string{stored[:length], "", ""}, a.call.Ops); err == nil {
			t.Fatalf("the first %d of %d bytes were accepted", length, len(stored))
		}
	}
}

func TestHoldersAreListedOnceAtAnySize(t *testing.T) {
	for _, size := range []int{50, 500, 501, 2500} {
		a, _ := setup(t, int64(size))
		a.want("x@0", acquire("x"))
		a.raw("EVAL", "for i = 2, ARGV[1] do redis.call('ZADD', 'k:holders', 'inf', i) end", 0, size)
		seen, rows := map[string]bool{}, 0
		for cursor := uint64(0); rows == 0 || cursor != 0; {
			page := a.do(semaphore.Holders{Cursor: cursor, Count: size / 7})[0].Value.(*semaphore.HolderPage)
			a.equal(page.Unordered, size > 500)
			for _, row := range page.Rows {
				seen[row.Holder] = true
			}
			cursor, rows = page.Next, rows+len(page.Rows)
		}
		a.equal([]int{len(seen), rows}, []int{size, size})
	}
}

// listAll returns the sorted holders of a whole listing, and its number of pages.
func (s *server) listAll(count int) (holders []string, pages int) {
	for cursor := uint64(0); pages == 0 || cursor != 0; pages++ {
		page := s.complete(semaphore.Holders{Cursor: cursor, Count: count})[0].Value.(*semaphore.HolderPage)
		for _, row := range page.Rows {
			holders = append(holders, row.Holder)
		}
		cursor = page.Next
	}
	slices.Sort(holders)
	return holders, pages
}

func TestListingSkipsExtraPermits(t *testing.T) {
	for _, tt := range []struct {
		holders, permits int
		together         int // grants with the same score
	}{
		{100, 200, 1}, {100, 200, 7}, {100, 200, 100}, {500, 2, 1}, {500, 5, 1}, {500, 8, 3}, {700, 20, 9},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			a, _ := setup(t, int64(tt.holders*tt.permits))

			// The first two names sort before and directly after the extra permits.
			want := []string{"\x00a", internalPrefix + "+1:x"}
			for len(want) < tt.holders {
				want = append(want, fmt.Sprint(len(want)))
			}
			for holders := range slices.Chunk(want, tt.together) {
				var requests []any
				for _, holder := range holders {
					requests = append(requests, semaphore.Acquire{Holder: holder, Permits: int64(tt.permits)})
				}
				a.complete(requests...)
				a.advance(time.Millisecond)
			}
			wantListing := func() (pages int) {
				t.Helper()
				got, pages := a.listAll(semaphore.MaxCount)
				a.equal(got, slices.Sorted(slices.Values(want)))
				return pages
			}

			a.meterWork()
			a.equal(wantListing(), 1)
			a.wantWorkAtMost(int64(40 * tt.holders))

			// A raw client releases a grant, and another takes the permit, which leaves the totals as they were.
			a.raw("ZREM", "k:holders", "2")
			a.raw("ZADD", "k:holders", a.now.Add(time.Second).UnixMilli(), "raw")
			want[2] = "raw"
			if pages := wantListing(); tt.holders <= 500 {
				a.equal(pages, 1)
			}

			a.raw("DEL", "k:grants")
			a.persist(noCopy, semaphore.Inspect{})
			wantListing()
		})
	}
}

func TestListingMissesNoHolderWhileTheSemaphoreGrows(t *testing.T) {
	for _, size := range []int{700, 9000} {
		a, _ := setup(t, int64(size))
		a.complete(numbered(50, acquire)...)
		page := a.do(semaphore.Holders{Count: 10})[0].Value.(*semaphore.HolderPage)
		a.raw("EVAL", "for i = 51, ARGV[1] do redis.call('ZADD', 'k:holders', 'inf', 'raw' .. i) end", 0, size)

		rows := page.Rows
		for page.Next != 0 {
			page = a.do(semaphore.Holders{Cursor: page.Next, Count: 500})[0].Value.(*semaphore.HolderPage)
			rows = append(rows, page.Rows...)
		}
		for i := range 50 {
			if !slices.ContainsFunc(rows, func(row semaphore.HolderRow) bool { return row.Holder == fmt.Sprint(i) }) {
				t.Errorf("with %d holders, the listing lacks holder %d", size, i)
			}
		}
	}
}

func TestACLCheckCoversEveryCommand(t *testing.T) {
	acl, _ := sources.ReadFile("acl.lua")
	used := regexp.MustCompile(`(?:redis\.call|Keys\.write|Keys\.write_list)\('(\w+)'`).FindAllStringSubmatch(NewLibrary().Source, -1)
	for _, match := range used {
		if !strings.Contains(string(acl), " "+match[1]+" = ") {
			t.Errorf("acl.lua does not list %s", match[1])
		}
	}
	f := newFixture(t)
	f.raw("ACL", "SETUSER", "default", "-"+used[0][1])
	if got := fmt.Sprint(f.raw(f.library.CheckACL(f.layout)...)); !strings.Contains(got, used[0][1]) {
		t.Errorf("got %q, want a reply that names %s", got, used[0][1])
	}
}

// BenchmarkCall compares the function library with the same code run as a script, which has to create its functions
// in every call. Each call acquires and releases a permit.
func BenchmarkCall(b *testing.B) {
	for _, command := range []string{"FCALL", "EVALSHA"} {
		b.Run(command, func(b *testing.B) {
			a, _ := setup(b, 1)
			if command == "EVALSHA" {
				const (
					prologue = "local callbacks = {}\nlocal function keep(f) callbacks[f.function_name] = f.callback end\n"
					epilogue = "return callbacks[LIBRARY .. '_call'](KEYS, ARGV)"
				)
				_, code, _ := strings.Cut(strings.ReplaceAll(a.source(), "redis.register_function", "keep"), "\n")
				a.session.command[0], a.session.function = command, a.raw("SCRIPT", "LOAD", prologue+code+epilogue).(string)
			}
			for b.Loop() {
				a.want("x@0 1", acquire("x"), release("x"))
			}
			var micros float64
			stats := regexp.MustCompile(`(?i)` + command + `:.*usec_per_call=([\d.]+)`)
			fmt.Sscan(stats.FindStringSubmatch(a.raw("INFO", "commandstats").(string))[1], &micros)
			b.ReportMetric(micros, "redis-µs/op")
		})
	}
}
