package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const (
	// maxReplyTimeout exceeds the 5 s for which a server holds a request during an election.
	maxReplyTimeout = 6 * time.Second
	minBackoff      = 50 * time.Millisecond
	maxBackoff      = time.Second
	// outageThreshold delays Config.OnOutage, so that a normal election is not reported.
	outageThreshold = time.Second
)

// retryableError is a failed attempt that may succeed later or on another server.
type retryableError struct {
	error
	maybeApplied bool
	healthyAt    time.Duration // when the server last passed a health check during the attempt, or 0
}

func (e *retryableError) Unwrap() error { return e.error }

// asRetryable returns the retryableError in err, or nil.
func asRetryable(err error) *retryableError {
	e, _ := errors.AsType[*retryableError](err)
	return e
}

// policy controls how a command is retried. The zero value suits an idempotent change.
type policy struct {
	ignoreLostReply bool          // the command only reads, or the caller cleans up
	once            bool          // must not be repeated if it may have been applied
	local           bool          // works on a server that is not ready
	timeout         time.Duration // per attempt; 0 means replyTimeout
}

// exec runs a non-blocking command with failover and decodes the reply into dest.
// It also reports whether an earlier attempt may have been applied.
func (c *Client) exec(ctx context.Context, p policy, dest any, args ...any) (repeated bool, err error) {
	timeout := cmp.Or(p.timeout, c.replyTimeout())
	if p.once {
		timeout = max(timeout, c.config.RetryTimeout)
	}
	return c.retry(ctx, p, func(s *server) error {
		reply, err := s.call(ctx, timeout, args)
		if err != nil {
			return err
		}
		return decode(reply, dest)
	})
}

// query is like exec, but returns the decoded reply.
func query[T any](ctx context.Context, c *Client, p policy, args ...any) (T, error) {
	var result T
	_, err := c.exec(ctx, p, &result, args...)
	return result, err
}

// replyTimeout limits one attempt. It leaves a third of RetryTimeout for other servers.
func (c *Client) replyTimeout() time.Duration {
	if c.config.RetryTimeout < 0 {
		return maxReplyTimeout
	}
	return min(max(c.config.RetryTimeout/3*2, time.Second), maxReplyTimeout)
}

// retry calls attempt with one server after another until the result is not a *retryableError.
// It gives up when RetryTimeout has passed and every server has been tried.
func (c *Client) retry(ctx context.Context, p policy, attempt func(*server) error) (maybeApplied bool, _ error) {
	errs := make(serverErrors, len(c.servers))
	since, backoff, failures := c.now(), minBackoff, 0
	for i := int(c.current.Load()); c.ctx.Err() == nil; i = (i + 1) % len(c.servers) {
		s := c.servers[i]
		var err error
		if !p.local {
			err = c.ensureHealthy(ctx, s)
		}
		if err == nil {
			err = attempt(s)
		}
		failure := asRetryable(err)
		if failure == nil {
			c.inOutage.Store(false)
			return maybeApplied, err
		}
		if err := cmp.Or(context.Cause(ctx), context.Cause(c.ctx)); err != nil {
			return maybeApplied, err
		}
		c.failOver(i)
		if failure.healthyAt > since { // a new outage, after a long wait
			since, backoff, failures = failure.healthyAt, minBackoff, 0
		}
		failures++
		errs[i] = fmt.Errorf("%s: %w", s.addr, failure.error)
		maybeApplied = maybeApplied || failure.maybeApplied && !p.ignoreLostReply
		expired := failures >= len(c.servers) && c.now()-since >= c.config.RetryTimeout
		if expired || errs.allRejected() || maybeApplied && p.once {
			return maybeApplied, errs.summary(maybeApplied)
		}
		if failures%len(c.servers) != 0 {
			continue
		}
		if c.config.OnOutage != nil && c.now()-since >= outageThreshold && !c.inOutage.Swap(true) {
			c.config.OnOutage(errs.summary(false))
		}
		jittered := backoff/2 + rand.N(backoff/2)
		if err := c.sleep(ctx, min(jittered, c.config.RetryTimeout-(c.now()-since))); err != nil {
			return maybeApplied, err
		}
		backoff = min(2*backoff, maxBackoff)
	}
	return maybeApplied, ErrClosed
}

// failOver marks server i as failed. If it is the current server, the next one takes over.
func (c *Client) failOver(i int) {
	if s := c.servers[i]; s.health.ok.Swap(false) {
		s.closeIdle()
	}
	c.current.CompareAndSwap(int64(i), int64((i+1)%len(c.servers)))
}

// serverErrors holds the last error of each server, or nil if it has not been tried.
type serverErrors []error

// allRejected reports whether every server failed because of a configuration error on either side.
// An expired certificate counts as an outage instead, because it used to work.
func (errs serverErrors) allRejected() bool {
	return !slices.ContainsFunc(errs, func(err error) bool {
		if reply, ok := errors.AsType[*Error](err); ok {
			return !resp.Error(reply.Error()).Misconfigured()
		}
		return !isTLSRejection(err) || isCertExpired(err)
	})
}

// summary wraps all errors in ErrUncertain, ErrRejected or ErrUnavailable.
func (errs serverErrors) summary(maybeApplied bool) error {
	summary, separator := ErrUnavailable, ":"
	if maybeApplied {
		summary = ErrUncertain
	} else if errs.allRejected() {
		summary = ErrRejected
	}
	for _, err := range errs {
		if err != nil {
			summary, separator = fmt.Errorf("%w%s %w", summary, separator, err), ";"
		}
	}
	return summary
}
