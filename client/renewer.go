package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// errRenewerStopped is the cause with which stop cancels renewer.ctx.
var errRenewerStopped = errors.New("the renewer was stopped")

// renewer keeps one lease alive. It is safe for concurrent use. Between two renewals it is only an alarm. Most permits
// are released before their first renewal, and so never need a goroutine.
type renewer struct {
	clock *alarmClock

	// renew sends one renewal and returns the new lease, whose length is 0 if the permit is no longer held.
	// ctx limits only the wait for a connection.
	// Invariant: calls do not overlap.
	renew    func(ctx context.Context) (lease, error)
	attempts sync.WaitGroup // the goroutines that call renew; one can still be running after the lease is lost

	// start sets these fields.
	ctx    context.Context // ends with stop, or with the client
	cancel context.CancelCauseFunc
	onLoss func(reason error)
	onDone func()

	mu     sync.Mutex
	status leaseStatus
	alarm  *alarm // the latest one. Invariant: until onDone is called, either it is pending or wake is running.
}

// leaseStatus is what the client knows about a lease.
type leaseStatus struct {
	lease    lease // from the grant or the latest successful renewal
	renewing bool  // a renewal was started, and none has succeeded since
	err      error // why the latest renewal failed. Invariant: nil unless renewing is set.
}

// renewal is the result of one attempt.
type renewal struct {
	lease lease
	err   error
}

func newRenewer(granted lease, clock *alarmClock, renew func(context.Context) (lease, error)) *renewer {
	return &renewer{clock: clock, renew: renew, status: leaseStatus{lease: granted}}
}

// start renews the lease until it is lost or stop is called. The end of ctx is a loss too, with the cause as its reason.
// A sleeping renewer does not watch ctx, so the caller must close the clock after it has canceled ctx.
//
// The renewer calls onLoss at most once. It calls onDone once, when no renewal is in flight and none will follow. That call
// can come from within stop.
func (r *renewer) start(ctx context.Context, onLoss func(reason error), onDone func()) {
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.onLoss = onLoss
	r.onDone = onDone
	r.sleep()
}

// stop ends the renewals. It does not wait for one that is in flight.
func (r *renewer) stop() {
	r.cancel(errRenewerStopped)

	r.mu.Lock()
	wasAsleep := r.clock.cancel(r.alarm)
	r.mu.Unlock()
	if wasAsleep {
		r.onDone()
	}
}

// sleep sets the alarm for the next renewal.
func (r *renewer) sleep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.status.lease
	at := min(current.renewAt(), current.deadline())
	if r.ctx.Err() != nil {
		at = 0 // stop has found no alarm to cancel, so wake must finish
	}
	r.alarm = r.clock.set(at, current.pollInterval(), r.wake)
}

// wake renews the lease, and then either sleeps again or finishes.
func (r *renewer) wake() {
	err := r.renewOnce(r.ctx)
	if err == nil {
		r.sleep()
		return
	}

	stopped := errors.Is(err, errRenewerStopped)
	if !stopped {
		r.onLoss(err)
	}
	r.attempts.Wait()
	r.onDone()
}

// current returns the status.
func (r *renewer) current() leaseStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

// renewOnce retries until a renewal succeeds, and then returns nil. If the lease is lost or ctx ends first, it returns
// the reason.
func (r *renewer) renewOnce(ctx context.Context) error {
	results := make(chan renewal, 1)
	nextAttempt := r.current().lease.renewAt() // Forever while an attempt is in flight

	for ctx.Err() == nil {
		status := r.current()
		now := r.clock.now()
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
			return context.Cause(ctx)
		}

		// A release cancels ctx before it sends SEM.RELEASE. If that command has overtaken the renewal, the
		// result says "not held", which must not be reported as a lost permit.
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		switch {
		case result.err != nil:
			r.recordFailure(result.err)
			nextAttempt = r.clock.now() + status.lease.retryDelay()
		case result.lease.length > 0:
			r.recordSuccess(result.lease)
			return nil
		case status.reachedMaxHold(r.clock.now()):
			return ErrMaxHold // the grant has expired as announced, and this process was too slow to notice it first
		default:
			return notHeldError(result.lease.reason)
		}
	}
	return context.Cause(ctx)
}

// startAttempt renews in a goroutine of its own, so that renewOnce notices the end of the lease even if the server
// is slow.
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
	r.status = leaseStatus{lease: renewed}
}

// expiryError returns why the lease has run out, or nil if it has not.
func (s leaseStatus) expiryError(now time.Duration) error {
	switch {
	case now < s.lease.deadline():
		return nil
	case s.reachedMaxHold(now):
		return ErrMaxHold // even if a renewal has failed, because none could have extended the lease
	case s.err != nil:
		return fmt.Errorf("%w: %w", ErrNotRenewed, s.err)
	default:
		return ErrNotRenewed
	}
}

// reachedMaxHold reports whether the lease has run out, and the server has said that it ends at MAXHOLD.
func (s leaseStatus) reachedMaxHold(now time.Duration) bool {
	return s.lease.reason == LeaseMaxHold && now >= s.lease.deadline()
}
