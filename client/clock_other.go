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

// uptime advances by the monotonic or the wall clock, whichever moved more since the last call.
// The former may stop during suspend, and the latter may be set back. Running fast is safe.
func uptime() time.Duration {
	clock.mu.Lock()
	defer clock.mu.Unlock()
	now := time.Now()
	if !clock.at.IsZero() {
		clock.elapsed += max(now.Sub(clock.at), now.Round(0).Sub(clock.at.Round(0)))
	}
	clock.at = now
	return clock.elapsed
}
