package top

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestComputeRates(t *testing.T) {
	at := func(second, grants, waitedMS int64) snapshot {
		counters := client.Counters{GrantsWaited: grants, WaitTotal: time.Duration(waitedMS) * time.Millisecond}
		info := client.Info{Name: "jobs", Counters: counters}
		return snapshot{takenAt: time.Unix(second, 0), semaphores: []semaphore{{Info: info}}}
	}
	for name, tc := range map[string]struct {
		previous snapshot
		rate     float64
		wait     time.Duration
	}{
		"counters grew":       {at(10, 20, 1000), 5, 400 * time.Millisecond},
		"first snapshot":      {},
		"semaphore recreated": {previous: at(10, 99, 9000)},
	} {
		s := at(12, 30, 5000)
		s.computeRates(tc.previous)
		if got := s.semaphores[0]; got.grantRate != tc.rate || got.meanWait != tc.wait {
			t.Errorf("%s: got %v/s and %v, want %v/s and %v", name, got.grantRate, got.meanWait, tc.rate, tc.wait)
		}
	}
}
