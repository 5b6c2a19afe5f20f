package metrics

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestSearchRemembersTheOldestGrantOfAnUnorderedListing(t *testing.T) {
	now := time.Now()
	rows := []semaphore.HolderRow{
		{Holder: "young", Token: 3, Held: time.Second},
		{Holder: "stuck", Token: 1, Held: time.Hour},
		{Holder: "middle", Token: 2, Held: time.Minute},
	}
	released := false
	reply := func(request semaphore.Request) semaphore.Reply {
		if r, isListing := request.(semaphore.Holders); isListing {
			page := &semaphore.HolderPage{Rows: rows[r.Cursor : r.Cursor+1], Next: (r.Cursor + 1) % 3, Unordered: true}
			return semaphore.Reply{Value: page}
		}
		if released {
			return semaphore.Reply{Value: semaphore.Number(0)}
		}
		return semaphore.Reply{Value: semaphore.Number(1)}
	}

	var search oldestSearch
	for i, want := range []time.Duration{time.Second, time.Hour, time.Hour, time.Second} {
		released = i == 3
		var replies []semaphore.Reply
		for _, request := range search.requests("k") {
			replies = append(replies, reply(request))
		}
		got, err := search.advance(replies, now)
		if got != want || err != nil {
			t.Errorf("scrape %d: got %v, %v, want %v", i, got, err, want)
		}
	}
}
