//go:build !linux && !darwin

package client

import (
	"sync"
	"time"
)

// clock is the state of uptime.
var clock struct {
	mu      sync.Mutex
	at      time.Time
	elapsed time.Duration
}

// uptime approximates a monotonic clock that keeps running while the machine is suspended. Go's monotonic clock
// may stop during suspend, and the wall clock may be set back, so uptime advances by whichever moved more since
// the last call. It may therefore run fast, which only makes permits end early.
func uptime() time.Duration {
	clock.mu.Lock()
	defer clock.mu.Unlock()
	now := time.Now()
	if !clock.at.IsZero() {
		// Round(0) strips the monotonic reading, so the second difference is that of the wall clock.
		clock.elapsed += max(now.Sub(clock.at), now.Round(0).Sub(clock.at.Round(0)))
	}
	clock.at = now
	return clock.elapsed
}
