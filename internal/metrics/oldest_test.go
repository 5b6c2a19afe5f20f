package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestSearchReportsTheOldestGrantOnlyOnceItIsProven(t *testing.T) {
	const unknown = semaphore.UnknownAge
	var (
		raw    = semaphore.HolderRow{Holder: "raw"}
		young  = semaphore.HolderRow{Holder: "young", Token: 3, Held: time.Second}
		middle = semaphore.HolderRow{Holder: "middle", Token: 2, Held: time.Minute}
		stuck  = semaphore.HolderRow{Holder: "stuck", Token: 1, Held: time.Hour}
	)
	for _, tt := range []struct {
		name      string
		sorted    bool
		rows      []semaphore.HolderRow // one on each page
		released  string
		releaseAt int             // the first scrape that misses that holder
		want      []time.Duration // of each scrape
	}{
		{name: "sorted", sorted: true, rows: []semaphore.HolderRow{stuck, raw}, want: []time.Duration{time.Hour, time.Hour}},
		{name: "only a raw holder", sorted: true, rows: []semaphore.HolderRow{raw}, want: []time.Duration{unknown}},
		{
			name: "oldest is released after the pass", rows: []semaphore.HolderRow{young, stuck, middle}, released: "stuck", releaseAt: 4,
			want: []time.Duration{unknown, unknown, time.Hour, time.Hour, unknown, unknown, unknown, time.Minute},
		},
		{
			name: "oldest is released during the pass", rows: []semaphore.HolderRow{stuck, middle, young}, released: "stuck", releaseAt: 2,
			want: []time.Duration{unknown, unknown, unknown, unknown, unknown, time.Minute},
		},
		{
			name: "another is released during the pass", rows: []semaphore.HolderRow{young, raw, stuck}, released: "young", releaseAt: 1,
			want: []time.Duration{unknown, unknown, time.Hour},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Now()
			var search oldestSearch
			for i, want := range tt.want {
				isHeld := func(holder string) bool { return holder != tt.released || i < tt.releaseAt }

				var replies []semaphore.Reply
				for _, request := range search.requests("k") {
					switch r := request.(type) {
					case semaphore.Holders:
						page := &semaphore.HolderPage{Next: (r.Cursor + 1) % uint64(len(tt.rows)), Unordered: !tt.sorted}
						if isHeld(tt.rows[r.Cursor].Holder) {
							page.Rows = tt.rows[r.Cursor : r.Cursor+1]
						}
						replies = append(replies, semaphore.Reply{Value: page})
					case semaphore.Check:
						held := semaphore.Number(0)
						if isHeld(r.Holder) {
							held = 1
						}
						replies = append(replies, semaphore.Reply{Value: held})
					}
				}

				got, err := search.advance(replies, now)
				if got != want || err != nil {
					t.Errorf("scrape %d: got %v, %v, want %v", i, got, err, want)
				}
			}
		})
	}
}

func TestUnknownAgesHaveNoSeries(t *testing.T) {
	snap := Snapshot{samples: []sample{
		{series: newSeries("s"), info: &semaphore.Info{OldestWait: semaphore.UnknownAge}, oldestGrant: semaphore.UnknownAge},
	}}
	for _, family := range New(DefaultConfig(), nil).Families(snap, func(string) bool { return true }) {
		if strings.Contains(family.GetName(), "oldest") {
			t.Errorf("got %v, want no such metric", family)
		}
	}
}
