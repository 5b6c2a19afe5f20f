package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

func backupOf(t fataler, s *State) []byte {
	t.Helper()
	var file bytes.Buffer
	if _, err := s.Snapshot().Backup(time.UnixMilli(1)).WriteTo(&file); err != nil {
		t.Fatalf("backup: %v", err)
	}
	return file.Bytes()
}

// requestsOf returns the requests that restore a backup.
func requestsOf(t fataler, file []byte, id string, force bool) (requests []semaphore.Request) {
	t.Helper()
	for chunk, err := range backupfile.Chunks(bytes.NewReader(file)) {
		if err != nil {
			t.Fatalf("read backup: %v", err)
		}
		requests = append(requests, RestoreChunk{ID: id, Chunk: string(chunk.Data), Force: force})
	}
	return requests
}

// begin sends all chunks but the last, and returns that.
func (n *node) begin(ms int64, requests []semaphore.Request) (last semaphore.Request) {
	n.t.Helper()
	for _, r := range requests[:len(requests)-1] {
		if got := n.one(n.at(ms, r)); got != semaphore.Number(0) {
			n.t.Fatalf("got %v before the last chunk, want 0", got)
		}
	}
	return requests[len(requests)-1]
}

// withKey returns a state that has one unused semaphore.
func withKey(t *testing.T, key string) *node {
	n := newNode(t)
	n.at(0, semaphore.Create{Key: key, Capacity: 1})
	return n
}

func (n *node) wantKeys(want ...string) {
	n.t.Helper()
	var got []string
	for _, rec := range n.s.records.Values() {
		got = append(got, rec.name)
	}
	if !slices.Equal(got, want) {
		n.t.Fatalf("got the semaphores %q, want %q", got, want)
	}
}

// The two clocks are unrelated: a new cluster's is behind that of the backup, and the same cluster's is ahead.
func TestTimesContinueFromTheBackup(t *testing.T) {
	source := newNode(t)
	source.at(100_000,
		semaphore.Create{Key: "k", Capacity: 3, Settings: semaphore.Settings{Quarantine: semaphore.Some(ms(500))}},
		acquire("expired", 1, ms(50), 0), acquire("held", 1, ms(1000), 0))
	source.at(100_100, semaphore.Pause{Key: "k", Duration: ms(700)})
	file := backupOf(t, source.s)

	for _, start := range []int64{0, 5_000_000} {
		n := newNode(t)
		last := n.begin(start, requestsOf(t, file, "id", false))
		end := start + 30_000 // a slow upload must not use up the leases
		wantNumber(t, n.at(end, last), 1)

		next, _ := n.s.NextDeadline()
		if now := n.s.Now(); now != Time(end*1000) || next != now+450_000 {
			t.Errorf("got the clock %d and the deadline %d, want %d and the quarantine's end", now, next, end*1000)
		}
		page := n.one(n.at(end, semaphore.Holders{Key: "k", Count: 9})).(*semaphore.HolderPage)
		if len(page.Rows) != 1 || page.Rows[0].Remaining != ms(900) || page.Rows[0].Held != ms(100) {
			t.Errorf("got %+v, want one holder with 900 of 1000 ms left", page.Rows)
		}
		if got := n.at(end+699, acquire("new", 1, 0, 0))[0]; got.Value != nil || got.RetryAfter != ms(1) {
			t.Errorf("got %s, want 1 ms of the pause left", show(got))
		}
		if got := n.info(end+899, "k"); got.InUse != 1 || got.Quarantined != 0 {
			t.Errorf("got %+v just before the lease ends", got)
		}
		if got := n.info(end+900, "k"); got.InUse != 0 || got.Quarantined != 1 {
			t.Errorf("got %+v when the lease has ended", got)
		}
	}
}

func TestBucketsKeepTheLevelsOfTheBackup(t *testing.T) {
	const month = 720 * time.Hour
	rate := semaphore.NewRate(1, month, 2)
	budget := semaphore.NewBudget(1_000_000, month, 1_000_000)
	source := newNode(t)
	source.at(0,
		semaphore.Create{Key: "k", Capacity: 9, Settings: semaphore.Settings{Rate: rate, Budget: budget}},
		semaphore.SetGroup{Key: "k", Group: "g", Budget: budget},
		semaphore.Acquire{Key: "k", Holder: "before", Group: "g", Permits: 1, Cost: 300})

	n := newNode(t)
	last := n.begin(0, requestsOf(t, backupOf(t, source.s), "id", false))
	wantNumber(t, n.at(20_000, last), 1)

	if got := n.info(20_000, "k").BudgetAvailable; got != 999_700 {
		t.Errorf("the semaphore has %d tokens, want 999700", got)
	}
	groups := n.one(n.at(20_000, semaphore.Groups{Key: "k", Count: 9})).(*semaphore.GroupPage)
	if got := groups.Rows[0].BudgetAvailable; got != 999_700 {
		t.Errorf("the group has %d tokens, want 999700", got)
	}
	replies := n.at(20_000, acquire("first", 1, 0, 0), acquire("second", 1, 0, 0))
	if replies[0].Value == nil || replies[1].WaitReason != semaphore.WaitRate {
		t.Errorf("got %s and %s, want only the one grant that the rate had left", show(replies[0]), show(replies[1]))
	}
}

func TestLaterTokensExceedThoseOfBothStates(t *testing.T) {
	const high = 1 << 50
	for _, floors := range [][2]int64{{high, 0}, {0, high}} {
		source := newNode(t)
		source.at(0, semaphore.Create{Key: "saved", Capacity: 1, MinToken: floors[0]})
		n := newNode(t)
		last := n.begin(0, requestsOf(t, backupOf(t, source.s), "id", false))
		n.at(0, semaphore.Create{Key: "replaced", Capacity: 1, MinToken: floors[1]})
		wantNumber(t, n.at(0, last), 1)

		for _, key := range []string{"saved", "replaced", "new"} {
			g := n.grant(n.at(0, semaphore.Acquire{Key: key, Holder: "h", Permits: 1, Create: true, Capacity: 1}))
			if g.Token <= high {
				t.Errorf("floors %v: %s has issued the token %d", floors, key, g.Token)
			}
		}
	}
}

func TestHeldPermitsPreventARestoreUnlessItIsForced(t *testing.T) {
	file := backupOf(t, withKey(t, "saved").s)
	n := withKey(t, "k")

	// The permit is taken after the restore has begun.
	last := n.begin(0, requestsOf(t, file, "first", false))
	n.grant(n.at(0, acquire("h", 1, 0, 0)))
	wantCode(t, n.at(0, last), semaphore.CodeInUse)
	wantCode(t, n.at(0, requestsOf(t, file, "second", false)[0]), semaphore.CodeInUse)

	// The client has been told that nothing was changed, so a delayed copy must not succeed.
	n.at(0, release("h"))
	wantCode(t, n.at(0, last), semaphore.CodeConflict)
	n.wantKeys("k")

	n.grant(n.at(0, acquire("h", 1, 0, 0)))
	wantNumber(t, n.at(0, n.begin(0, requestsOf(t, file, "third", true))), 1)
	n.wantKeys("saved")
	wantNumber(t, n.at(0, semaphore.Renew{Key: "k", Holder: "h"}), 0)
}

func TestRestoreDoesNotBringBackARevision(t *testing.T) {
	n := withKey(t, "k")
	file := backupOf(t, n.s)
	late := semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(100), IfRevision: n.info(0, "k").Revision}
	n.one(n.at(0, late))

	wantNumber(t, n.at(0, n.begin(0, requestsOf(t, file, "id", false))), 1)

	if got := n.at(0, late)[0]; !errors.Is(got.Err, semaphore.ErrRevision) {
		t.Errorf("got %s, want the late copy rejected", show(got))
	}
}

func TestRestoreKeepsSessionsNodesAndCounters(t *testing.T) {
	n := withKey(t, "k")
	n.s.SetNodes([]string{"n1", "removed"})
	n.s.SetNodes([]string{"n1"})
	n.at(0, acquire("h", 1, 0, 0), release("h"))
	last := n.begin(0, requestsOf(t, backupOf(t, sampleState(t)), "id", false))
	before := fmt.Sprint(n.s.Nodes(), []Session{{"n1", 1, nextNumber(n.s, 1) + 1}}, 1)

	wantNumber(t, n.at(0, last), 1)

	if after := fmt.Sprint(n.s.Nodes(), n.s.Sessions(), n.s.Stats().Granted); after != before {
		t.Errorf("got %s, want %s", after, before)
	}
}

func TestRestoreTellsEveryWaiterToRetry(t *testing.T) {
	s := New()
	waiters := 0
	for key, size := range []int{1, semaphore.MaxCount - 1, 2*semaphore.MaxCount + 1, 3} {
		requests := []semaphore.Request{semaphore.Create{Key: fmt.Sprint(key)}}
		for i := range size {
			requests = append(requests, semaphore.Acquire{Key: fmt.Sprint(key), Holder: fmt.Sprint(i), Permits: 1, Wait: time.Hour})
		}
		applyAll(t, s, 0, requests...)
		waiters += size
	}

	result := mustApply(t, rewind(s), entryOf(0, requestsOf(t, backupOf(t, New()), "id", false)...), wantAll)

	if len(result.Dropped) != 1 || len(result.Events) > 0 || s.Stats().Waiters > 0 {
		t.Fatalf("got %+v and %+v, want all waiters in one dropped queue", result, s.Stats())
	}
	if len(result.Changes) != 1 || result.Changes[0].Kind != semaphore.ChangeRestored {
		t.Errorf("got the changes %+v, want only the restore", result.Changes)
	}
	for more := true; more; {
		var events []Event
		events, more = result.Dropped[0].Next(1)
		if len(events) > semaphore.MaxCount {
			t.Errorf("got a page of %d events", len(events))
		}
		for _, e := range events {
			if errors.Is(e.Reply.Err, semaphore.ErrDown) {
				waiters--
			}
		}
	}
	if waiters != 0 {
		t.Errorf("%d waiters did not get CLUSTERDOWN exactly once", waiters)
	}
}

func TestRepeatedChunksAreSkipped(t *testing.T) {
	requests := requestsOf(t, backupOf(t, withKey(t, "k").s), "id", true)
	n := newNode(t)
	n.begin(0, requests)
	n.process = 2 // the client has moved to another node
	last := n.begin(0, requests)
	wantNumber(t, n.at(0, last), 1)

	n.grant(n.at(0, acquire("h", 1, 0, 0)))
	n.at(0, requests...)
	n.s = mustReadSnapshot(t, snapshotOf(t, n.s))
	wantNumber(t, n.at(0, last), 1)
	if got := n.info(0, "k").InUse; got != 1 {
		t.Errorf("got %d permits in use, so the backup was restored twice", got)
	}
}

func TestAbandonedRestoreIsReplacedOrDropped(t *testing.T) {
	file := backupOf(t, withKey(t, "saved").s)
	n := withKey(t, "k")
	replaced := n.begin(0, requestsOf(t, file, "first", false))
	abandoned := n.begin(1, requestsOf(t, file, "second", false))
	wantCode(t, n.at(2, replaced), semaphore.CodeConflict)

	deadline := 1 + restoreTimeout.Milliseconds()
	if next, _ := n.s.NextDeadline(); next != Time(deadline*1000) {
		t.Errorf("got the deadline %d µs, want %d ms", next, deadline)
	}
	wantCode(t, n.at(deadline, abandoned), semaphore.CodeConflict)
	n.wantKeys("k")
}

// fileOf returns a backup with correct checksums.
func fileOf(summary backupfile.Summary, items []byte) []byte {
	var file bytes.Buffer
	w := backupfile.NewWriter(&file, summary)
	w.Add(items)
	_, _ = w.Finish() // a failure leaves an invalid file
	return file.Bytes()
}

func TestRejectedBackupChangesNothing(t *testing.T) {
	large := requestsOf(t, backupOf(t, withHolders(t, 3000, time.Hour)), "id", true)
	other := requestsOf(t, backupOf(t, withHolders(t, 3000, time.Minute)), "id", true)
	damaged := large[1].(RestoreChunk)
	damaged.Chunk = damaged.Chunk[:len(damaged.Chunk)-1]
	with := func(summary backupfile.Summary, items string) []semaphore.Request {
		return requestsOf(t, fileOf(summary, []byte(items)), "id", true)
	}

	for name, tc := range map[string]struct {
		requests  []semaphore.Request
		maxMemory int64
		want      semaphore.Code
	}{
		"damaged chunk":  {requests: slices.Concat(large[:1], []semaphore.Request{damaged}, large[1:])},
		"missing chunk":  {requests: slices.Concat(large[:1], large[2:])},
		"mixed backups":  {requests: slices.Concat(large[:2], other[2:])},
		"no ID":          {requests: requestsOf(t, backupOf(t, New()), "", true)},
		"newer version":  {requests: with(backupfile.Summary{Version: NewestVersion + 1}, "")},
		"token too high": {requests: with(backupfile.Summary{Version: 1, LastToken: 1<<53 - 1}, "")},
		"clock too late": {requests: with(backupfile.Summary{Version: 1, Clock: int64(maxArrivalTime)}, "")},
		"negative clock": {requests: with(backupfile.Summary{Version: 1, Clock: -1}, "")},
		"false summary":  {requests: with(backupfile.Summary{Version: 1, Holders: 1}, "")},
		"malformed item": {requests: with(backupfile.Summary{Version: 1}, "garbage")},
		"over the quota": {requests: large, maxMemory: 500_000, want: semaphore.CodeOOM},
	} {
		t.Run(name, func(t *testing.T) {
			n := withKey(t, "old")
			n.limits.MaxMemory = tc.maxMemory
			replies := n.at(0, tc.requests...)

			first := slices.IndexFunc(replies, func(r semaphore.Reply) bool { return r.Err != nil })
			if first < 0 {
				t.Fatal("the backup was accepted")
			}
			if tc.want == "" {
				tc.want = semaphore.CodeInvalid
			}
			wantCode(t, replies[first:first+1], tc.want)
			n.wantKeys("old")
			if n.s.restore != nil {
				t.Error("the restore still takes memory")
			}
		})
	}
}

// craftedFile returns a backup with correct checksums and any items. Its clock is 0, and its last token 100.
func craftedFile(items ...backupItem) []byte {
	summary := backupfile.Summary{Version: NewestVersion, LastToken: 100}
	var encoded []byte
	for _, item := range items {
		encoded = appendMessage(encoded, &item)
		if item.semaphore != nil {
			summary.Semaphores++
		}
		if item.grant != nil {
			summary.Holders++
		}
	}
	return fileOf(summary, encoded)
}

func craftedSemaphore(name string, settings semaphore.Settings) backupItem {
	return backupItem{semaphore: &semaphoreHeader{
		storedSemaphore: storedSemaphore{name: name, capacity: 2, lastToken: 100},
		settings:        settings,
		scheduler:       &schedulerMessage{},
	}}
}

// craftedGrant has the token 1 and the slot 0, and expires after 1 ms.
func craftedGrant(holder, group, owner, label string) backupItem {
	g := newGrant(holder, group, owner, label, 1)
	g.token = 1
	g.end = microsPerMilli
	return backupItem{grant: new(g.message())}
}

func TestItemsThatNoServerWritesAreRejected(t *testing.T) {
	long := strings.Repeat("x", semaphore.MaxName+1)
	valid := craftedSemaphore("k", semaphore.Settings{})
	// With a rate, this weight would make ranking.charge divide by zero, on every node and at every restart.
	unsetWeight := override{limit: semaphore.SomeInt(1), weight: semaphore.OptionalInt{Value: 1 << 62}}

	for name, items := range map[string][]backupItem{
		"weight that is not set":     {valid, {group: &storedGroup{name: "g", override: unsetWeight}}},
		"long key":                   {craftedSemaphore(long, semaphore.Settings{})},
		"long group":                 {valid, {group: &storedGroup{name: long}}},
		"long group of a grant":      {valid, craftedGrant("h", long, "", "")},
		"long group of a quarantine": {valid, {quarantined: &quarantined{slots: []semaphore.Range{{}}, group: long}}},
		"long holder":                {valid, craftedGrant(long, "", "", "")},
		"long owner":                 {valid, craftedGrant("h", "", long, "")},
		"long label":                 {valid, craftedGrant("h", "", "", long)},
	} {
		t.Run(name, func(t *testing.T) {
			n := withKey(t, "old")
			replies := n.at(0, requestsOf(t, craftedFile(items...), "id", true)...)
			wantCode(t, replies[1:2], semaphore.CodeInvalid)
			n.wantKeys("old")
		})
	}
}

// If one quarantine replaced the other, a node that restarts from a snapshot would have more free slots than the rest.
func TestQuarantinesWithTheSameTokenAndEndAreBothKept(t *testing.T) {
	file := craftedFile(
		craftedSemaphore("k", semaphore.Settings{Quarantine: semaphore.Some(ms(9))}),
		backupItem{quarantined: &quarantined{until: 10 * microsPerMilli, token: 1, slots: []semaphore.Range{{First: 1, Last: 1}}}},
		craftedGrant("h", "", "", ""))
	n := newNode(t)
	wantNumber(t, n.at(0, n.begin(0, requestsOf(t, file, "id", false))), 1)

	if got := n.info(10, "k").Quarantined; got != 0 {
		t.Errorf("got %d permits in quarantine after its end", got)
	}
}

func TestSummaryCannotHideSemaphoresFromTheLimit(t *testing.T) {
	first := craftedSemaphore("a", semaphore.Settings{})
	second := craftedSemaphore("b", semaphore.Settings{})
	file := fileOf(backupfile.Summary{Version: NewestVersion, LastToken: 100}, appendMessage(appendMessage(nil, &first), &second))
	n := newNode(t)
	n.limits.MaxSemaphores = 1

	wantCode(t, n.at(0, requestsOf(t, file, "id", false)...)[1:2], semaphore.CodeInvalid)
}

// contents describes what a backup must preserve.
func contents(s *State) (lines []string) {
	for _, rec := range s.records.Values() {
		lines = append(lines, fmt.Sprint(rec.name, rec.capacity, rec.settings.Value(), rec.implicit, rec.fromClients, rec.counters,
			rec.lastToken, rec.quarantinedItems(), s.byName.get(rec.name).usesGroups()))
		for g := range rec.grants.all {
			lines = append(lines, fmt.Sprint(g.message()))
		}
		if rec.scheduler == nil {
			continue
		}
		for _, stored := range rec.scheduler.groups.Values() {
			g := rec.scheduler.byName.get(stored.name)
			t := rec.scheduler.currentThrottle(g, s.now)
			if g.held > 0 || g.override != (override{}) || max(t.fullAt(), t.pausedUntil) > s.now {
				lines = append(lines, fmt.Sprint(rec.name, g.name, g.held, g.override, t.rate.limit, t.budget.limit,
					t.rate.level(s.now), t.budget.level(s.now), max(t.pausedUntil, s.now)))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// The backup of a random state is restored into another, between random entries. One replica restarts from a snapshot
// after each entry, and another keeps snapshots open.
func TestRestoreGivesTheSameStateOnAllReplicas(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := newGenerator(NewestVersion, rapidIntN(rt))
		source := withWorkLimits(New(), drawWorkLimits(g))
		for range g.n(0, 60) {
			g.step(source).apply(rt, source, nil)
		}

		g = newGenerator(NewestVersion, rapidIntN(rt))
		leader := New()
		restarted := New()
		open := map[*Snapshot][]byte{}
		apply := func(entry func(s *State)) {
			entry(leader)
			entry(restarted)
			want := snapshotOf(rt, restarted)
			restarted = mustReadSnapshot(rt, want)
			open[leader.Snapshot()] = want
		}
		applyRandom := func() {
			for range g.n(0, 10) {
				e := g.step(leader)
				apply(func(s *State) { e.apply(rt, s, nil) })
			}
		}

		limits := semaphore.DefaultLimits()
		limits.MaxMemory = source.Stats().Memory // a full state must fit into its own quota
		for _, request := range requestsOf(rt, backupOf(rt, source), "id", true) {
			applyRandom()
			apply(func(s *State) {
				e := NewEntry(NewestVersion, testTerm)
				e.Connect("n0", 99, testGrace)
				e.Add(batchOf(99, nextNumber(s, 99), limits, request))
				if err := mustApply(rt, s, e.Seal(g.clock, 0), wantAll).Batches[0].Replies[0].Err; err != nil {
					rt.Fatalf("restore: %v", err)
				}
			})
		}
		if got, want := contents(leader), contents(source); !slices.Equal(got, want) {
			rt.Fatalf("got\n%q\nwant\n%q", got, want)
		}
		applyRandom()

		if err := leader.check(); err != nil {
			rt.Fatalf("check: %v", err)
		}
		for sn, want := range open {
			var got bytes.Buffer
			if _, err := sn.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
				rt.Fatalf("the replicas differ (error %v)", err)
			}
		}
	})
}

// FuzzRestore checks that items with correct checksums are rejected, or give a state from which a node can restart.
func FuzzRestore(f *testing.F) {
	source := sampleState(f)
	summary := source.Snapshot().Backup(time.UnixMilli(1)).Summary()
	chunk, err := backupfile.ParseChunk([]byte(requestsOf(f, backupOf(f, source), "id", true)[1].(RestoreChunk).Chunk))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(chunk.Items)
	for i := range chunk.Items {
		for _, delta := range []byte{1, 256 - 1} {
			changed := bytes.Clone(chunk.Items)
			changed[i] += delta
			f.Add(changed)
		}
	}

	f.Fuzz(func(t *testing.T, items []byte) {
		if len(items) > backupfile.MaxChunk/2 {
			return
		}
		s := New()
		for _, request := range requestsOf(t, fileOf(summary, items), "id", true) {
			applyAll(t, s, 0, request)
			mustReadSnapshot(t, snapshotOf(t, s))
		}
		if err := s.check(); err != nil {
			t.Fatalf("an invalid state was accepted: %v", err)
		}
		applyAll(t, s, 1_000_000, everyRequest()...)
		mustReadSnapshot(t, snapshotOf(t, s))
	})
}
