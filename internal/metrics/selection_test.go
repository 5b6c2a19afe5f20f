package metrics

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// hold takes a permit at another server, so the exporter does not see the request.
func (f *fixture) hold(key string) {
	f.do(semaphore.Acquire{Key: key, Create: true, Capacity: 3, Holder: "h", Permits: 1, Lease: time.Hour})
}

// use takes a permit at this server, and releases it.
func (f *fixture) use(key string) {
	f.hold(key)
	f.Replied(semaphore.Acquire{Key: key}, semaphore.Reply{}, 0)
	f.do(semaphore.Release{Key: key, Holder: "h"})
}

func (f *fixture) useLocks(n int) {
	for i := range n {
		f.use(fmt.Sprint("lock:", i))
	}
}

// wantSelected checks the result of the last scrape.
func (f *fixture) wantSelected(key string, want bool) {
	f.t.Helper()
	if got := f.selection.find(key) != nil; got != want {
		f.t.Errorf("%s is selected: got %v, want %v", key, got, want)
	}
}

func TestBusySemaphoreReplacesALockThatWasUsedOnce(t *testing.T) {
	run(t, DefaultConfig(), func(f *fixture) {
		f.useLocks(1200)
		f.hold("busy")

		f.wantScrape(1000, `in_use{semaphore="busy"} 1`, "omitted 201")
		f.wantScrape(1000, `in_use{semaphore="busy"} 1`, "omitted 201")
	})
}

func TestTrafficRevealsABusySemaphoreBeforeTheScanDoes(t *testing.T) {
	run(t, Config{Limit: 2}, func(f *fixture) {
		f.useLocks(10 * maxSkipped)
		f.wantScrape(2)

		// Neither has a holder at the time of the scrape.
		f.use("once")
		f.use("often")
		f.use("often")

		f.wantScrape(2, `releases_total{semaphore="often"} 2`)
		f.wantSelected("once", false)
	})
}

func TestSemaphoreThatWasIdleLongestIsReplaced(t *testing.T) {
	run(t, Config{Limit: 3}, func(f *fixture) {
		f.create("a", "b", "c")
		f.wantScrape(3)
		for _, key := range []string{"b", "a", "c"} {
			f.use(key)
			f.wantScrape(3)
		}

		f.hold("new")
		f.wantScrape(3, `in_use{semaphore="new"} 1`)

		f.wantSelected("b", false)
	})
}

func TestBusySemaphoresAreNeverReplaced(t *testing.T) {
	run(t, Config{Limit: 2}, func(f *fixture) {
		f.hold("held")
		f.create("used")
		f.wantScrape(2)

		f.use("used")
		f.hold("new")
		f.wantScrape(2, "omitted 1")

		f.wantSelected("new", false)
	})
}

func TestReplacementsAreLimitedAndPreferTheBusiest(t *testing.T) {
	run(t, Config{Limit: 100}, func(f *fixture) {
		heldAndSelected := func() (n int) {
			for _, s := range f.Scrape().samples {
				n += int(s.info.InUse)
			}
			return n
		}
		f.useLocks(100)
		f.wantScrape(100)
		for i := range 50 {
			f.hold(fmt.Sprint("job:", i))
		}
		f.hold("queue")
		f.do(semaphore.Acquire{Key: "queue", Holder: "w", Permits: 3, Wait: time.Hour})

		for range 3 {
			if got := heldAndSelected(); got != maxReplacements {
				t.Errorf("got %d replacements, want %d", got, maxReplacements)
			}
		}
		f.wantSelected("queue", true)

		time.Sleep(replacementPeriod)
		if got := heldAndSelected(); got != 2*maxReplacements {
			t.Errorf("after a minute: got %d replacements, want %d", got, 2*maxReplacements)
		}
	})
}

// sparseBackend starts each pass over the keys with 32 empty pages, as a Redis Cluster can.
type sparseBackend struct{ semaphore.Backend }

func (b sparseBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	scan, isScan := requests[0].(semaphore.Scan)
	if !isScan {
		return b.Backend.Do(requests)
	}
	if scan.Cursor < 32 {
		return []semaphore.Reply{{Value: &semaphore.KeyPage{Next: scan.Cursor + 1}}}
	}
	return b.Backend.Do([]semaphore.Request{semaphore.Scan{Count: scan.Count}})
}

func TestEmptyPagesDoNotDelayDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, DefaultConfig())
		go f.ReadBackend(t.Context(), sparseBackend{f.backend}, nil)
		f.create("s")

		f.wantScrape(1)
	})
}
