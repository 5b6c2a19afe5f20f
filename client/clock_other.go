//go:build !linux && !darwin

package client

import (
	"sync"
	"time"
)

// reading is the state of uptime.
var reading struct {
	mu     sync.Mutex
	at     time.Time
	passed time.Duration
}

// uptime advances by the monotonic or the wall clock, whichever moved more since the last call.
// The former may stop during suspend, and the latter may be set back. Running fast is safe.
func uptime() time.Duration {
	reading.mu.Lock()
	defer reading.mu.Unlock()
	now := time.Now()
	if !reading.at.IsZero() {
		reading.passed += max(now.Sub(reading.at), now.Round(0).Sub(reading.at.Round(0)))
	}
	reading.at = now
	return reading.passed
}
