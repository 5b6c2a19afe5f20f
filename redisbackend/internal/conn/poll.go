package conn

import (
	"context"
	"time"
)

// retryDelay is the shortest time between two runs of a background task.
const retryDelay = 100 * time.Millisecond

// poll runs task now and then every interval, until ctx is done. If task returns false or wake is
// notified, the next run follows after retryDelay.
func poll(ctx context.Context, interval time.Duration, wake <-chan struct{}, task func() bool) {
	for ctx.Err() == nil {
		ok := task()
		sleep(ctx, retryDelay, nil) // wake cannot shorten this part
		if ok {
			sleep(ctx, interval-retryDelay, wake)
		}
	}
}

// sleep waits for d or until wake is notified. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// notify signals a channel of capacity 1 without blocking.
func notify(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
