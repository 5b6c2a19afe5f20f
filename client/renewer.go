package client

import (
	"context"
	"errors"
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

// keepAlive is the goroutine of a permit.
func (p *Permit) keepAlive(ctx context.Context) {
	defer close(p.renewerDone)
	c := p.client
	length := p.request.lease // sent every time, in case another client has changed it
	r := renewer{now: c.now, report: p.setLease, renew: func(timeout time.Duration) (lease, error) {
		i := int(c.current.Load())
		l, err := c.renewOn(c.ctx, c.servers[i], timeout, renewArgs(p.Name(), p.Holder(), p.Token(), length))
		if asRetryable(err) == nil && errors.Is(err, errBadArgument) {
			length = 0 // MAXLEASE was lowered, so accept what the server allows
		} else if err != nil {
			c.failOver(i) // even after WRONGPASS: another server may still accept the password
		}
		return l, err
	}}
	if reason := r.run(ctx, p.grant.lease); reason != nil {
		p.markLost(reason)
	}
	if c.ctx.Err() != nil {
		p.cancel(ErrClosed)
	}
	r.inFlight.Wait()
}

// renewOn sends one SEM.RENEW to s.
func (c *Client) renewOn(ctx context.Context, s *server, timeout time.Duration, args []any) (lease, error) {
	l := lease{start: c.now()}
	reply, err := s.call(ctx, timeout, args)
	if err == nil {
		err = decode(reply, &l.length)
	}
	return l, err
}
