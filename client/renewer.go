package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// renewer keeps one lease alive.
type renewer struct {
	now    func() time.Duration
	renew  func(timeout time.Duration) (lease, error) // one attempt; length 0 means not held
	report func(current lease, err error)             // called after each attempt

	inFlight sync.WaitGroup // an attempt can outlast run
}

// run renews the lease until ctx ends, and then returns nil. If the lease is lost first, it returns
// the reason. Attempts run in their own goroutine, so that a slow one cannot delay the deadline.
func (r *renewer) run(ctx context.Context, current lease) error {
	var (
		next    = current.renewAt() // Forever while an attempt is in flight
		longest = current.length
		results = make(chan error, 1)
		renewed lease // valid after a nil result
		lastErr error
	)
	for {
		// The server shortens the lease as the grant approaches MAXHOLD.
		shortened := current.length < longest-longest/100
		now, deadline := r.now(), current.deadline()
		switch {
		case ctx.Err() != nil:
			return nil
		case now >= deadline && lastErr != nil:
			return fmt.Errorf("%w: %w", ErrNotRenewed, lastErr)
		case now >= deadline && shortened:
			return ErrMaxHold
		case now >= deadline:
			return ErrNotRenewed
		case now >= next:
			next = Forever
			timeout := min(current.attemptTimeout(), deadline-now)
			r.inFlight.Go(func() {
				var err error
				renewed, err = r.renew(timeout)
				results <- err
			})
		}
		select {
		case <-ctx.Done():
		case <-time.After(min(next-now, deadline-now, current.pollInterval())):
		case lastErr = <-results:
			switch {
			case lastErr != nil:
				next = r.now() + current.retryDelay()
			case renewed.length > 0:
				current, next, longest = renewed, renewed.renewAt(), max(longest, renewed.length)
			case shortened:
				return ErrMaxHold
			default:
				return ErrNotHeld
			}
			r.report(current, lastErr)
		}
	}
}
