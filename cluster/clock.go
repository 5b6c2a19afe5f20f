package cluster

import (
	"context"
	"math"
	"time"

	"github.com/semserver/semserver/fsm"
)

// Clock is a node's time source.
type Clock struct {
	// Monotonic is the time since some fixed moment. It never jumps. All durations are measured with it.
	Monotonic func() time.Duration
	// Wall is the wall clock, which may jump. It is used only as a lower limit for fencing tokens. Leases do not
	// depend on it, so a wrong wall clock cannot end one early or late.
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
// Leases expire by the cluster's clock, which only log entries advance. A new leader continues that clock from its
// last reading. It has applied the entry some time after the old leader read the clock for it, so its clock can only
// be behind the old leader's. A leader change can therefore extend a lease, but never shorten it. tests/spin/leases.pml
// checks this argument.
type clockReading struct {
	clock fsm.Time
	seen  time.Duration
}

// at returns the cluster's clock at a later local time.
func (r clockReading) at(now time.Duration) fsm.Time {
	return r.clock + fsm.Time((now-r.seen)/time.Microsecond)
}

// until returns the time from a local time to a deadline on the cluster's clock. It saturates, because a restored
// backup can have any deadline.
func (r clockReading) until(deadline fsm.Time, now time.Duration) time.Duration {
	const longest = fsm.Time(math.MaxInt64 / time.Microsecond)
	return time.Duration(min(deadline-r.at(now), longest)) * time.Microsecond
}

// untilWoken is a pause for repeat that does not end by itself.
const untilWoken = time.Duration(math.MaxInt64)

// repeat calls step at once, and again after each pause that step returns, until ctx is canceled. A signal on wake,
// which may be nil, ends a pause early.
//
// Waking a sleeping process costs more than most steps do, so a step should pause until it can next have work.
func repeat(ctx context.Context, wake <-chan struct{}, step func() (pause time.Duration)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-timer.C:
		}
		timer.Reset(step())
	}
}
