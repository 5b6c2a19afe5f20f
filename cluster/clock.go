package cluster

import (
	"context"
	"time"

	"github.com/semserver/semserver/fsm"
)

// Clock is a node's time source.
type Clock struct {
	// Monotonic is the time since some fixed moment. It never jumps. All durations are measured with it.
	Monotonic func() time.Duration
	// Wall is the wall clock, which may jump. It only makes fencing tokens large, so a wrong one ends no lease
	// early or late.
	Wall func() time.Time
}

// SystemClock is the clock of this machine.
func SystemClock() Clock {
	start := time.Now()
	return Clock{
		Monotonic: func() time.Duration { return time.Since(start) },
		Wall:      time.Now,
	}
}

// clockReading pairs a value of the cluster's clock with the local monotonic time at which this node applied it.
//
// Leases expire by the cluster's clock, which only log entries advance. A new leader continues that clock from
// its last reading. An entry is applied after it was written, so the new leader is never ahead of the old one,
// and a leader change can only make a lease longer.
type clockReading struct {
	clock fsm.Time
	seen  time.Duration
}

// at returns the cluster's clock at a later local time.
func (r clockReading) at(now time.Duration) fsm.Time {
	return r.clock + fsm.Time((now-r.seen)/time.Microsecond)
}

// every calls f once per interval until ctx is canceled.
func every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
			f()
		}
	}
}
