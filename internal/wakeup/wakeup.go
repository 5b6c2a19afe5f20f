// Package wakeup lets a goroutine sleep, and lets others wake it.
package wakeup

import (
	"context"
	"time"
)

// Sleep waits for d, or until wake is notified. wake may be nil. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Notify signals a channel of capacity 1 without blocking. Signals that nobody has received yet count as one.
func Notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
