package client

import (
	"context"
	"sync/atomic"
	"time"
)

// A waiter detects a dead server within three seconds. That leaves time to reclaim its place on
// another node, which keeps it for five seconds by default.
const (
	checkInterval = time.Second
	checkTimeout  = 2 * time.Second
)

// health is the result of a server's health checks.
type health struct {
	ok atomic.Bool // the last check passed, and no request has failed since

	lock      chan struct{} // a cancelable mutex for the fields below
	nextCheck time.Duration
	err       error
}

// checkHealth asks s whether it is ready.
func (c *Client) checkHealth(ctx context.Context, s *server) error {
	_, err := s.call(ctx, min(checkTimeout, c.replyTimeout()), []any{"SEM.PING"})
	if e := asRetryable(err); e != nil {
		return &retryableError{error: e.error} // a health check applies nothing
	}
	s.health.ok.Store(true)
	return nil
}

// ensureHealthy checks a server that is new or has failed. A server that is not ready would hold
// a request for several seconds before rejecting it.
func (c *Client) ensureHealthy(ctx context.Context, s *server) error {
	if s.health.ok.Load() {
		return nil
	}
	return c.checkHealth(ctx, s)
}

// cachedHealth is like checkHealth, but all waiters share one check per checkInterval.
func (c *Client) cachedHealth(ctx context.Context, s *server) error {
	h := &s.health
	select {
	case h.lock <- struct{}{}:
		defer func() { <-h.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.now() >= h.nextCheck {
		err := c.checkHealth(ctx, s)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		h.nextCheck, h.err = c.now()+checkInterval, err
	}
	return h.err
}
