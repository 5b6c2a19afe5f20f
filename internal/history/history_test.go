package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/internal/testing/membackend"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

const testInterval = 10 * time.Second

// fixture is a history of an in-memory backend.
type fixture struct {
	*History
	t       *testing.T
	backend semaphore.Backend
	down    atomic.Bool // the server is not ready
}

// newFixture does not take samples yet.
func newFixture(t *testing.T, cfg Config, selection metrics.Config) *fixture {
	f := &fixture{t: t, backend: membackend.New(t, semaphore.DefaultLimits())}
	ready := func() error {
		if f.down.Load() {
			return errors.New("no leader")
		}
		return nil
	}
	f.History = New(cfg, metrics.New(selection, ready))
	return f
}

func (f *fixture) startSampling(reader metrics.Reader) {
	go f.exporter.ReadBackend(f.t.Context(), nil, f.Sampling(reader)) // only a scrape would use the first reader
}

// run runs a test that begins halfway between two samples.
func run(t *testing.T, cfg Config, selection metrics.Config, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, cfg, selection)
		f.startSampling(f.backend)
		time.Sleep(testInterval / 2)
		test(f)
	})
}

func (f *fixture) do(requests ...semaphore.Request) { f.backend.Do(requests) }

func (f *fixture) create(keys ...string) {
	for _, key := range keys {
		f.do(semaphore.Create{Key: key, Capacity: 3})
	}
}

// wantJSON checks the JSON form of samples or events, whose times it shows as seconds since the start of the history.
func (f *fixture) wantJSON(items any, want ...string) {
	f.t.Helper()
	encoded, err := json.Marshal(items)
	if err != nil {
		f.t.Fatal(err)
	}
	var objects []map[string]any
	if err := json.Unmarshal(encoded, &objects); err != nil {
		f.t.Fatal(err)
	}

	var got []string
	for _, object := range objects {
		seconds := (int64(object["time_ms"].(float64)) - f.since.UnixMilli()) / 1000
		delete(object, "time_ms")
		got = append(got, fmt.Sprint(seconds, " ", object))
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestSamplesHaveRatesAndGaps(t *testing.T) {
	run(t, Config{Interval: testInterval}, metrics.DefaultConfig(), func(f *fixture) {
		f.do(semaphore.Create{Key: "s", Capacity: 1, Settings: semaphore.Settings{GroupBudget: semaphore.NewBudget(1000, time.Hour, 0)}})
		time.Sleep(testInterval)

		// One request is granted at once, one after 2 s, and one keeps waiting.
		f.do(semaphore.Acquire{Key: "s", Holder: "a", Permits: 1, Lease: 2 * time.Second, Cost: 29},
			semaphore.Acquire{Key: "s", Holder: "b", Permits: 1, Lease: time.Hour, Wait: time.Hour},
			semaphore.Acquire{Key: "s", Holder: "c", Permits: 1, Lease: time.Hour, Wait: time.Hour})
		time.Sleep(testInterval)

		f.down.Store(true)
		time.Sleep(testInterval)
		f.down.Store(false)
		time.Sleep(2 * testInterval)

		f.wantJSON(f.Of("s").Samples,
			"10 map[capacity:1 cost_per_second:<nil> grants_per_second:<nil> in_use:0 wait_ms:<nil> waiters:0]",
			"20 map[capacity:1 cost_per_second:3 grants_per_second:0.2 in_use:1 wait_ms:1000 waiters:1]",
			"40 map[capacity:1 cost_per_second:<nil> grants_per_second:<nil> in_use:1 wait_ms:<nil> waiters:1]",
			"50 map[capacity:1 cost_per_second:0 grants_per_second:0 in_use:1 wait_ms:0 waiters:1]")

		time.Sleep(2 * time.Hour)
		history := f.Of("s")
		age := time.Duration(history.NowMS-history.Samples[0].TimeMS) * time.Millisecond
		if len(history.Samples) != maxPoints || age != time.Hour-testInterval/2 {
			t.Errorf("got %d samples for %v, want %d for the last hour", len(history.Samples), age, maxPoints)
		}
	})
}

func TestHistorySaysWhyItIsNotRecording(t *testing.T) {
	wantRecording := func(f *fixture, key, want string) {
		t.Helper()
		if got := f.Of(key).Recording; got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
	run(t, Config{}, metrics.DefaultConfig(), func(f *fixture) { wantRecording(f, "a1", wire.RecordingOff) })

	selection := metrics.Config{Limit: 1, Patterns: []string{"a*"}}
	run(t, Config{Interval: testInterval}, selection, func(f *fixture) {
		f.create("a1", "b")
		wantRecording(f, "a1", wire.RecordingNotFound)
		time.Sleep(testInterval)
		wantRecording(f, "a1", wire.RecordingOn)
		wantRecording(f, "b", wire.RecordingNoMatch)

		f.create("a2")
		time.Sleep(testInterval)
		wantRecording(f, "a2", wire.RecordingLimit)

		f.do(semaphore.Acquire{Key: "a2", Holder: "h", Permits: 1})
		time.Sleep(testInterval)
		wantRecording(f, "a1", wire.RecordingLimit)
		wantRecording(f, "a2", wire.RecordingOn)
	})
}

func TestFloodOfEventsHidesNoOthers(t *testing.T) {
	run(t, Config{Interval: testInterval}, metrics.DefaultConfig(), func(f *fixture) {
		f.create("quiet", "noisy")
		time.Sleep(testInterval)
		f.Applied(time.Now(), []semaphore.Expiry{{Key: "quiet", Holder: "only"}}, nil)
		f.Applied(time.Now(), nil, []semaphore.Change{{Kind: semaphore.ChangePaused, Key: "noisy"}})

		for i := range 5000 {
			f.Applied(time.Now(), []semaphore.Expiry{{Key: "noisy", Holder: fmt.Sprint(i)}, {Key: fmt.Sprint("lock", i)}}, nil)
		}

		f.wantJSON(f.Of("quiet").Events, "15 map[holder:only type:expired]")
		events := f.Of("noisy").Events
		if len(events) != 1+maxEvents || events[0].Type != wire.EventPaused || events[maxEvents].Holder != "4999" {
			t.Errorf("got %+v, want the pause and the last expirations", events)
		}
		if got := f.Of("noisy").OmittedEvents; len(got) != 1 || got[wire.EventExpired] != 5000-maxEvents {
			t.Errorf("got the omitted events %v, want all other expirations", got)
		}
	})
}

func TestAverageWaitCountsTheWaitersThatGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{Interval: testInterval}, metrics.DefaultConfig())
		for _, info := range []semaphore.Info{
			{},
			{WaitsEnded: 6, Counters: semaphore.Counters{GrantsWaited: 1, WaitTotal: 36 * time.Second}},
			{WaitsEnded: 6, Counters: semaphore.Counters{GrantsWaited: 3, WaitTotal: 40 * time.Second}}, // by the first release
			{WaitsEnded: 0, Counters: semaphore.Counters{GrantsWaited: 4, WaitTotal: 50 * time.Second}}, // from a snapshot
		} {
			f.addSample("s", &info, time.Now())
			time.Sleep(testInterval)
		}
		if s := f.Of("s").Samples; *s[1].WaitMS != 6000 || *s[2].WaitMS != 2000 || s[3].WaitMS != nil {
			t.Errorf("got the waits %v, %v and %v, want 6000, 2000 and none", *s[1].WaitMS, *s[2].WaitMS, s[3].WaitMS)
		}
	})
}

func TestLateEventOfAnotherServerGetsItsPlace(t *testing.T) {
	run(t, Config{Interval: testInterval, RedisMode: true}, metrics.DefaultConfig(), func(f *fixture) {
		f.Applied(time.Now(), nil, []semaphore.Change{{Kind: semaphore.ChangePaused, Key: "s"}})
		f.Applied(time.Now().Add(-time.Second), nil, []semaphore.Change{{Kind: semaphore.ChangePaused, Key: "s", Paused: time.Second}})
		f.wantJSON(f.Of("s").Events, "4 map[paused_ms:1000 type:paused]", "5 map[paused_ms:0 type:paused]")
	})
}

func TestHistorySaysWhenEventsMayBeMissing(t *testing.T) {
	resize := semaphore.Resize{Key: "s", Capacity: semaphore.SomeInt(5)}
	for name, test := range map[string]struct {
		act          func(f *fixture)
		isIncomplete bool
	}{
		"lost message":             {func(f *fixture) { f.Missed() }, true},
		"event of a later release": {func(f *fixture) { f.Applied(time.Now(), nil, []semaphore.Change{{Kind: 200, Key: "s"}}) }, true},
		"silent resize":            {func(f *fixture) { f.do(resize) }, true},
		"silent pause":             {func(f *fixture) { f.do(semaphore.Pause{Key: "s", Duration: time.Hour}) }, true},
		"silent expiry":            {func(f *fixture) { f.do(semaphore.Acquire{Key: "s", Holder: "a", Permits: 1, Lease: time.Second}) }, true},
		"grant":                    {func(f *fixture) { f.do(semaphore.Acquire{Key: "s", Holder: "a", Permits: 1, Lease: time.Hour}) }, false},
		"event after its sample": {func(f *fixture) {
			f.do(resize)
			time.Sleep(testInterval)
			f.Applied(time.Now(), nil, []semaphore.Change{{Kind: semaphore.ChangeResized, Key: "s"}})
		}, false},
	} {
		run(t, Config{Interval: testInterval, RedisMode: true}, metrics.DefaultConfig(), func(f *fixture) {
			f.create("s")
			time.Sleep(testInterval)
			test.act(f)
			time.Sleep(3 * testInterval)
			if got := f.Of("s"); (got.MissedMS > 0) != test.isIncomplete || got.AllEvents == test.isIncomplete {
				t.Errorf("%s: got missed_ms %d and all_events %v", name, got.MissedMS, got.AllEvents)
			}
		})
	}
}

type countingReader struct {
	metrics.Reader
	inspects atomic.Int64
}

func (r *countingReader) Do(requests []semaphore.Request) []semaphore.Reply {
	if _, ok := requests[0].(semaphore.Inspect); ok {
		r.inspects.Add(int64(len(requests)))
	}
	return r.Reader.Do(requests)
}

func TestIdleRedisGetsOneCallPerSelectedSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{Interval: testInterval, RedisMode: true}, metrics.Config{Limit: 5})
		for i := range 50 {
			f.create(fmt.Sprint(i))
		}
		redis := &countingReader{Reader: f.backend}
		f.startSampling(redis)

		time.Sleep(3*testInterval + time.Second)
		if got := redis.inspects.Load(); got != 3*5 {
			t.Errorf("got %d calls in 3 intervals, want 15", got)
		}
	})
}

func heapInUse() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// docs/operation/monitoring.md states the limits that this test checks.
func TestMemoryOfTheHistoryIsBounded(t *testing.T) {
	const semaphores = 100_000
	run(t, Config{Interval: testInterval}, metrics.DefaultConfig(), func(f *fixture) {
		keys := make([]string, semaphores)
		for i := range keys {
			keys[i] = fmt.Sprint("semaphore-", i)
		}
		for chunk := range slices.Chunk(keys, semaphore.MaxBatch) {
			var requests []semaphore.Request
			for _, key := range chunk {
				requests = append(requests, semaphore.Create{Key: key, Capacity: 1})
			}
			f.do(requests...)
		}
		empty := heapInUse()
		wantAtMost := func(what string, megabytes int64) {
			t.Helper()
			used := heapInUse() - empty
			t.Logf("%s: %.1f MB", what, float64(used)/1e6)
			if used > megabytes*1e6 {
				t.Errorf("%s: the history takes %d bytes, want at most %d MB", what, used, megabytes)
			}
		}

		// The first sample of a semaphore allocates the room for all.
		time.Sleep(3 * testInterval)
		if got := len(f.Of(keys[999]).Samples); got != 3 {
			t.Fatalf("got %d samples, want 3", got)
		}
		wantAtMost("samples", 20)

		// Every semaphore has an event. Those that keep their records have as many and as large ones as possible.
		long := strings.Repeat("x", semaphore.MaxName)
		grant := semaphore.Expiry{Holder: long, Label: long, Group: long}
		one := semaphore.SomeInt(1)
		second := semaphore.Some(time.Second)
		bucket := semaphore.NewRate(1, time.Second, 1)
		group := semaphore.Setup{Limit: one, Weight: one, Settings: semaphore.Settings{Rate: bucket, Budget: bucket}}
		all := semaphore.Setup{Capacity: one, Settings: semaphore.Settings{
			Lease: second, MaxLease: second, MaxHold: second, Quarantine: second, Idle: second,
			GroupLimit: one, MaxWaiters: one, Rate: bucket, Budget: bucket, GroupRate: bucket, GroupBudget: bucket,
		}}
		for i, key := range keys {
			grant.Key = key
			f.Applied(time.Now(), []semaphore.Expiry{grant}, nil)
			if i >= 1000 && i < semaphores-spareRecords {
				continue
			}
			for range maxEvents + 1 {
				f.Applied(time.Now(), []semaphore.Expiry{grant}, []semaphore.Change{
					{Kind: semaphore.ChangeCreated, Key: key, User: long, After: all},
					{Kind: semaphore.ChangeResized, Key: key, User: long, After: all},
					{Kind: semaphore.ChangeGroup, Key: key, User: long, Group: long, HasGroup: true, After: group},
					{Kind: semaphore.ChangePaused, Key: key, User: long, Group: long, HasGroup: true},
					{Kind: semaphore.ChangeCapacity, Key: key, After: semaphore.Setup{Capacity: one}, Grant: semaphore.Expiry{Holder: long, Label: long}},
					{Kind: semaphore.ChangeReleased, Key: key, User: long, Grant: grant},
					{Kind: semaphore.ChangeDeleted, Key: key, User: long},
				})
			}
			if i == 999 {
				time.Sleep(testInterval) // the deletions have stopped the sampling
			}
		}
		if got := len(f.Of(keys[0]).Events); got != 8*maxEvents {
			t.Fatalf("got %d events, want %d", got, 8*maxEvents)
		}
		wantAtMost("samples and events", 80)
		runtime.KeepAlive(keys)
	})
}

func TestRestoreIsAnEventOfEverySemaphore(t *testing.T) {
	run(t, Config{Interval: testInterval}, metrics.DefaultConfig(), func(f *fixture) {
		f.do(semaphore.Create{Key: "s", Capacity: 1})
		time.Sleep(testInterval)
		for _, change := range []semaphore.Change{
			{Kind: semaphore.ChangeResized, Key: "s"}, {Kind: semaphore.ChangeRestored}, {Kind: semaphore.ChangeGroup, Key: "s"},
		} {
			f.Applied(time.Now(), nil, []semaphore.Change{change})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(testInterval)

		history := f.Of("s")
		var types []string
		for _, e := range history.Events[len(history.Events)-3:] {
			types = append(types, e.Type)
		}
		if want := []string{"resized", "restored", "group_changed"}; !slices.Equal(types, want) {
			t.Errorf("got the events %q, want %q", types, want)
		}
		if len(history.Samples) != 2 || history.Samples[1].GrantsPerSecond != nil {
			t.Errorf("got %+v, want two samples, and no rate across the restore", history.Samples)
		}
	})
}
