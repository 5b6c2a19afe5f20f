package top

import (
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestComputeRates(t *testing.T) {
	at := func(second, grants, waitedMS int64) snapshot {
		return snapshot{takenAt: time.Unix(second, 0), semaphores: []semaphore{{Fields: client.Fields{
			{Name: "name", Value: "jobs"}, {Name: "grants_waited", Value: grants}, {Name: "wait_ms_total", Value: waitedMS},
		}}}}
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
