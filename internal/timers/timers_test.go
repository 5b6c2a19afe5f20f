package timers

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimersFireOnTimeUnlessStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		began := time.Now()
		fired := make(chan time.Duration, 10)
		record := func() { fired <- time.Since(began) }

		q.AfterFunc(time.Hour, record).Stop() // leaves the queue empty
		q.AfterFunc(4*time.Second, record)
		first := q.AfterFunc(time.Second, record)
		second := q.AfterFunc(2*time.Second, func() {
			record()
			q.AfterFunc(time.Second, record)
		})
		first.Stop()

		time.Sleep(2500 * time.Millisecond)
		second.Stop() // too late, and must not stop another timer
		time.Sleep(2 * time.Hour)

		var got []time.Duration
		for len(fired) > 0 {
			got = append(got, <-fired)
		}
		if want := []time.Duration{2 * time.Second, 3 * time.Second, 4 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("got timers at %v, want %v", got, want)
		}
	})
}

func TestTimersThatAreDueTogetherRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		var started atomic.Int64
		proceed := make(chan struct{})
		block := func() {
			started.Add(1)
			<-proceed
		}
		for range 1000 {
			q.AfterFunc(time.Second, block)
		}

		time.Sleep(time.Minute)
		q.AfterFunc(-time.Hour, block) // earlier than all others
		synctest.Wait()
		if got := started.Load(); got != 1 {
			t.Errorf("got %d functions running, want 1", got)
		}

		close(proceed)
		synctest.Wait()
		if got := started.Load(); got != 1001 {
			t.Errorf("got %d functions called, want 1001", got)
		}
	})
}
