package metrics

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/internal/testing/membackend"
	"github.com/semserver/semserver/semaphore"
)

// fixture is an exporter on an in-memory backend.
type fixture struct {
	*Exporter
	t       *testing.T
	backend semaphore.Backend
}

// newFixture does not serve scrapes yet.
func newFixture(t *testing.T, cfg Config) *fixture {
	return &fixture{
		Exporter: New(cfg, func() error { return nil }),
		t:        t,
		backend:  membackend.New(t, semaphore.DefaultLimits()),
	}
}

func run(t *testing.T, cfg Config, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, cfg)
		go f.ReadBackend(t.Context(), f.backend, nil)
		test(f)
	})
}

// Gather scrapes with access to all semaphores.
func (f *fixture) Gather() ([]*dto.MetricFamily, error) {
	return f.Families(f.Scrape(), func(string) bool { return true }), nil
}

func (f *fixture) do(requests ...semaphore.Request) { f.backend.Do(requests) }

func (f *fixture) create(keys ...string) {
	for _, key := range keys {
		f.do(semaphore.Create{Key: key, Capacity: 3})
	}
}

// wantScrape checks the number of exported semaphores, and that lines end with the given texts.
func (f *fixture) wantScrape(semaphores int, lines ...string) {
	f.t.Helper()
	w := httptest.NewRecorder()
	promhttp.HandlerFor(f, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequestWithContext(f.t.Context(), http.MethodGet, "/", nil))
	if got := strings.Count(w.Body.String(), "_capacity{"); got != semaphores {
		f.t.Fatalf("%d semaphores, want %d:\n%s", got, semaphores, w.Body)
	}
	for _, line := range lines {
		if !strings.Contains(w.Body.String(), line+"\n") {
			f.t.Fatalf("missing %s:\n%s", line, w.Body)
		}
	}
}

func TestScrapeShowsTheState(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.create("s")
		f.do(semaphore.Acquire{Key: "s", Holder: "crashed", Permits: 1, Lease: time.Second})
		for i, permits := range []int64{1, 1, 2} {
			f.do(semaphore.Acquire{Key: "s", Holder: fmt.Sprint(i), Permits: permits, Wait: time.Minute})
			time.Sleep(4 * time.Second)
		}
		f.wantScrape(1, `capacity{semaphore="s"} 3`, `in_use{semaphore="s"} 2`, `waiters{semaphore="s"} 1`, "scrape_success 1",
			`oldest_wait_seconds{semaphore="s"} 4`, `oldest_grant_seconds{semaphore="s"} 12`, `expirations_total{semaphore="s"} 1`)
	})
}

func TestScrapeShowsRefusalsAndTimeouts(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.do(semaphore.Create{Key: "full"}, semaphore.Create{Key: "other"},
			semaphore.Acquire{Key: "full", Holder: "a", Permits: 1},
			semaphore.Acquire{Key: "full", Holder: "b", Permits: 1},
			semaphore.Acquire{Key: "full", Holder: "c", Permits: 1, Wait: time.Second})
		time.Sleep(2 * time.Second)
		f.wantScrape(2, `refused_total{semaphore="full"} 2`, `wait_timeouts_total{semaphore="full"} 1`,
			`refused_total{semaphore="other"} 0`, `wait_timeouts_total{semaphore="other"} 0`)
	})
}

func TestScrapeShowsGroupsAndPauses(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.do(semaphore.Create{Key: "s", Capacity: 3, Settings: semaphore.Settings{Rate: semaphore.NewRate(1, time.Minute, 0)}},
			semaphore.SetGroup{Key: "s", Group: "b", Weight: semaphore.SomeInt(2)},
			semaphore.Acquire{Key: "s", Holder: "a", Group: "a", Permits: 1},
			semaphore.Pause{Key: "s", Duration: 20 * time.Second})
		f.wantScrape(1, `groups{semaphore="s"} 2`, `paused_seconds{semaphore="s"} 20`, `next_start_seconds{semaphore="s"} 60`)
	})
}

func TestOnlySemaphoresWithARateOrBudgetHaveTheirMetrics(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		limited := &semaphore.Info{WaitReason: semaphore.WaitBudget, BudgetAvailable: -7}
		limited.Settings.Rate = semaphore.NewRate(30, time.Minute, 0)
		limited.Settings.Budget = semaphore.NewBudget(6000, time.Minute, 0)
		limited.Counters.CostTotal = 42
		snap := Snapshot{samples: []sample{
			{series: newSeries("plain"), info: &semaphore.Info{}},
			{series: newSeries("limited"), info: limited},
		}}

		want := map[string]float64{"rate_per_second": 0.5, "budget_per_second": 100, "budget_available": -7, "cost": 42, "wait_reason": 1}
		for _, family := range f.Families(snap, func(string) bool { return true }) {
			name := strings.TrimPrefix(family.GetName(), prefix)
			value, ok := want[name]
			if ok && (len(family.Metric) != 1 || family.Metric[0].Gauge.GetValue() != value) {
				f.t.Errorf("got %v, want one series with the value %v", family, value)
			}
			delete(want, name)
		}
		if len(want) > 0 {
			f.t.Errorf("missing metrics: %v", want)
		}
	})
}

func TestWaitsAndFullQueuesAreCounted(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.create("s")
		f.wantScrape(1)
		for _, r := range []semaphore.Acquire{{Key: "s"}, {Key: "unknown"}} {
			f.Replied(r, semaphore.Reply{}, 2*time.Second)
			f.Replied(r, semaphore.Reply{Err: semaphore.Errorf(semaphore.CodeQueueFull, "full")}, 0)
			f.Replied(r, semaphore.Reply{Err: semaphore.ErrDown}, 0)
		}
		f.wantScrape(1, `le="1"} 0`, `le="5"} 1`, `queue_full_total{semaphore="s"} 1`)
	})
}

func TestSelectionIsBoundedAndStable(t *testing.T) {
	run(t, Config{Limit: 2, Patterns: []string{"a*", "b*"}}, func(f *fixture) {
		f.create("other", "b", "a2")
		f.wantScrape(2, "omitted 0")
		f.create("a1")
		f.wantScrape(2, `"b"} 3`, `"a2"} 3`, "omitted 1")
		f.do(semaphore.Delete{Key: "b"})
		f.wantScrape(1, `"a2"} 3`)
		f.wantScrape(2, `"a1"} 3`, "omitted 0")
	})
}

func TestDiscoveryIsSpreadOverScrapes(t *testing.T) {
	run(t, Config{Limit: 1, Patterns: []string{"last"}}, func(f *fixture) {
		for i := range maxScanned {
			f.create(fmt.Sprint(i))
		}
		f.create("last")
		f.wantScrape(0)
		f.wantScrape(1)
		f.wantScrape(1)
	})
}

func TestScrapesDoNotKeepIdleSemaphores(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.do(semaphore.Create{Key: "s", Settings: semaphore.Settings{Idle: semaphore.Some(time.Minute)}})
		time.Sleep(59 * time.Second)
		f.wantScrape(1)
		time.Sleep(2 * time.Second)
		f.wantScrape(0)
	})
}

func TestBinaryKeysGetDistinctLabels(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.create("\xff", `"\xff"`)
		f.wantScrape(2, `="\"\\xff\""} 3`, `="\"\\\"\\\\xff\\\"\""} 3`)
	})
}

func TestLongKeysGetShortDistinctLabels(t *testing.T) {
	long := "x" + strings.Repeat("é", 500)
	labels := map[string]bool{}
	for _, key := range []string{long + "a", long + "b", strings.Repeat("\xff", semaphore.MaxName), long[:maxLabel-1]} {
		label := labelValue(key)
		if len(label) > 256 || !utf8.ValidString(label) || labels[label] {
			t.Errorf("got %q, want a short, valid and new label", label)
		}
		labels[label] = true
	}
}

func TestVisibilityDependsOnTheKeyRatherThanItsLabel(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.create("team:\xff", "other")

		families := f.Families(f.Scrape(), func(key string) bool { return strings.HasPrefix(key, "team:") })

		if text := fmt.Sprint(families); !strings.Contains(text, "team:") || strings.Contains(text, "other") {
			t.Errorf("got %s, want only the team's semaphore", text)
		}
	})
}

// recordingBackend counts requests by their type.
type recordingBackend struct {
	semaphore.Backend
	counts map[string]int
}

func (b recordingBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	for _, r := range requests {
		b.counts[fmt.Sprintf("%T", r)]++
	}
	return b.Backend.Do(requests)
}

func TestScrapeAsksOnlyForWhatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, DefaultConfig())
		backend := recordingBackend{f.backend, map[string]int{}}
		go f.ReadBackend(t.Context(), backend, nil)
		f.create("a", "b", "c")
		f.hold("a")

		f.wantScrape(3)

		want := map[string]int{"semaphore.Scan": 1, "semaphore.Inspect": 3, "semaphore.Holders": 1}
		if !maps.Equal(backend.counts, want) {
			t.Errorf("got %v, want %v", backend.counts, want)
		}
	})
}

// stuckBackend answers only when done is closed.
type stuckBackend struct {
	semaphore.Backend
	done <-chan struct{}
}

func (b stuckBackend) Do([]semaphore.Request) []semaphore.Reply {
	<-b.done
	return []semaphore.Reply{{Err: semaphore.ErrDown}}
}

func TestScrapeReturnsWhileTheBackendIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, DefaultConfig())
		go f.ReadBackend(t.Context(), stuckBackend{done: t.Context().Done()}, nil)
		for range 2 {
			f.wantScrape(0, "scrape_success 0")
		}
	})
}

// failingBackend fails every request for the semaphore "broken".
type failingBackend struct{ semaphore.Backend }

func (b failingBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	replies := b.Backend.Do(requests)
	for i, r := range requests {
		if r.Semaphore() == "broken" {
			replies[i] = semaphore.Reply{Err: semaphore.ErrDown}
		}
	}
	return replies
}

func TestScrapeFailsIfOneSemaphoreCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, DefaultConfig())
		go f.ReadBackend(t.Context(), failingBackend{f.backend}, nil)
		f.create("s", "broken")

		f.wantScrape(1, `capacity{semaphore="s"} 3`, "scrape_success 0")
	})
}

func TestInvalidConfigIsRejected(t *testing.T) {
	for _, cfg := range []Config{{Limit: -1}, {Limit: maxLimit + 1}, {Patterns: []string{""}}, {Patterns: []string{"a["}}} {
		if cfg.Validate() == nil {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}
