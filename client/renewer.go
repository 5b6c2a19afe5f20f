package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// renewer keeps one lease alive. Its status may be read from any goroutine.
type renewer struct {
	now func() time.Duration

	// renew sends one renewal and returns the new lease, whose length is 0 if the permit is no longer held.
	// ctx limits only the wait for a connection.
	// Invariant: calls do not overlap.
	renew    func(ctx context.Context) (lease, error)
	attempts sync.WaitGroup // the goroutines that call renew; one can still be running after run has returned

	mu     sync.Mutex
	status leaseStatus
}

// leaseStatus is what the client knows about a lease.
type leaseStatus struct {
	lease    lease         // from the grant or the latest successful renewal
	longest  time.Duration // the longest lease that the server has granted so far
	renewing bool          // a renewal was started, and none has succeeded since
	err      error         // why the latest renewal failed. Invariant: nil unless renewing is set.
}

// renewal is the result of one attempt.
type renewal struct {
	lease lease
	err   error
}

func newRenewer(granted lease, now func() time.Duration, renew func(context.Context) (lease, error)) *renewer {
	return &renewer{now: now, renew: renew, status: leaseStatus{lease: granted, longest: granted.length}}
}

// current returns the status.
func (r *renewer) current() leaseStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

// run renews the lease until ctx ends, and then returns nil. If the lease is lost first, it returns the reason.
func (r *renewer) run(ctx context.Context) error {
	results := make(chan renewal, 1)
	nextAttempt := r.current().lease.renewAt() // Forever while an attempt is in flight

	for ctx.Err() == nil {
		status := r.current()
		now := r.now()
		if reason := status.expiryError(now); reason != nil {
			return reason
		}

		remaining := status.lease.deadline() - now
		if now >= nextAttempt {
			r.startAttempt(ctx, min(status.lease.attemptTimeout(), remaining), results)
			nextAttempt = Forever
		}

		var result renewal
		select {
		case result = <-results:
		case <-time.After(min(nextAttempt-now, remaining, status.lease.pollInterval())):
			continue
		case <-ctx.Done():
			return nil
		}

		// A release cancels ctx before it sends SEM.RELEASE. If that command has overtaken the renewal, the
		// result says "not held", which must not be reported as a lost permit.
		if ctx.Err() != nil {
			return nil
		}

		switch {
		case result.err != nil:
			r.recordFailure(result.err)
			nextAttempt = r.now() + status.lease.retryDelay()
		case result.lease.length > 0:
			r.recordSuccess(result.lease)
			nextAttempt = result.lease.renewAt()
		default: // the server says that the permit is not held
			if status.nearMaxHold() {
				return ErrMaxHold
			}
			return ErrNotHeld
		}
	}
	return nil
}

// startAttempt renews in a goroutine of its own, so that run notices the end of the lease even if the server is slow.
func (r *renewer) startAttempt(ctx context.Context, timeout time.Duration, results chan<- renewal) {
	r.mu.Lock()
	r.status.renewing = true
	r.mu.Unlock()

	r.attempts.Go(func() {
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrUnavailable)
		defer cancel()
		renewed, err := r.renew(ctx)
		results <- renewal{lease: renewed, err: err}
	})
}

func (r *renewer) recordFailure(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status.err = err
}

func (r *renewer) recordSuccess(renewed lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = leaseStatus{lease: renewed, longest: max(r.status.longest, renewed.length)}
}

// expiryError returns why the lease has run out, or nil if it has not.
func (s leaseStatus) expiryError(now time.Duration) error {
	switch {
	case now < s.lease.deadline():
		return nil
	case s.err != nil:
		return fmt.Errorf("%w: %w", ErrNotRenewed, s.err)
	case s.nearMaxHold():
		return ErrMaxHold
	default:
		return ErrNotRenewed
	}
}

// nearMaxHold guesses whether the permit is about to reach the semaphore's maximum hold time (MAXHOLD). The
// server does not announce that, but it shortens any lease that would last beyond it. So the sign is a lease
// that is more than 1% shorter than an earlier one.
func (s leaseStatus) nearMaxHold() bool { return s.lease.length < s.longest-s.longest/100 }
