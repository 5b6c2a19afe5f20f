package cluster

import (
	"slices"
	"testing"
	"time"
)

// delayedBy returns a delay that begins after an entry has answered 8 clients while 8 others have queued.
func delayedBy(answered, queued int) (d *commitDelay, now time.Duration) {
	d, now = &commitDelay{}, time.Second
	d.answered(answered, queued, now)
	return d, now
}

func TestBatchWaitsForClientsThatWereJustAnswered(t *testing.T) {
	d, now := delayedBy(8, 8)
	for queued := range 17 {
		if got, want := d.remaining(queued, now) > 0, queued < 14; got != want {
			t.Errorf("with %d of 16 clients queued, it waits: %t, want %t", queued, got, want)
		}
	}
	if got := d.remaining(8, now+maxCommitDelay); got != 0 {
		t.Errorf("it waits for another %v after the longest delay", got)
	}
}

func TestSingleClientDoesNotWait(t *testing.T) {
	d, now := delayedBy(1, 0)
	if got := d.remaining(1, now); got != 0 {
		t.Errorf("its request waits for %v", got)
	}
}

// If no more requests arrive, fewer and fewer batches are delayed.
func TestUselessDelaysBecomeRare(t *testing.T) {
	d, now := delayedBy(8, 8)
	var delayed []int
	for i := range 1000 {
		if wait := d.remaining(8, now); wait > 0 {
			delayed = append(delayed, i)
			now += wait
		}
		d.sent(8, now)
		d.answered(8, 8, now)
	}
	if want := []int{0, 2, 5, 10, 19, 36, 69, 134, 263, 392, 521, 650, 779, 908}; !slices.Equal(delayed, want) {
		t.Errorf("batches %v were delayed, want %v", delayed, want)
	}
	d.skip = 0
	d.answered(8, 8, now)
	d.sent(16, now) // now they come
	if d.backoff != 1 {
		t.Errorf("after a useful delay the next useless one stops %d, want 1", d.backoff)
	}
}
