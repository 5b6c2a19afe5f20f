package client

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// cleanupTimeout is how long a caller waits for best-effort cleanup after a failure.
const cleanupTimeout = time.Second

// errResend means that the request should be sent again to the same server, without backoff.
var errResend = errors.New("resend the request")

// Do runs work while holding a permit, and releases the permit afterwards, even if work panics.
// It passes the permit's context to work.
//
// Do returns the error of Acquire or of work. If the permit was lost before work returned, the
// error includes a *LostError. A failed release is not reported, because the lease will expire.
func (c *Client) Do(ctx context.Context, name string, work func(context.Context, *Permit) error, options ...Option) (err error) {
	p, err := c.Acquire(ctx, name, options...)
	if err != nil {
		return err
	}
	defer func() {
		if lost, ok := errors.AsType[*LostError](p.Release()); ok && !errors.Is(err, lost) {
			err = errors.Join(err, lost)
		}
	}()
	return work(p.Context(), p)
}

// Acquire acquires a permit from the named semaphore, and renews it until [Permit.Release].
// The permit's context derives from ctx, so limit the waiting time with [Wait], not with a deadline.
//
// In addition to the errors listed at [Client], Acquire returns ErrInvalid, ErrNoPermit,
// ErrHolderInUse, or a *LostError if the lease expired before the grant arrived. After an error,
// it leaves the queue and releases any late grant, provided that a server is reachable.
func (c *Client) Acquire(ctx context.Context, name string, options ...Option) (*Permit, error) {
	r, err := newRequest(name, options)
	if err != nil {
		return nil, err
	}
	a := &acquisition{request: r, client: c, start: c.now()}
	a.connCtx, a.disconnect = context.WithCancel(c.ctx)
	var g grant
	_, err = c.retry(ctx, policy{ignoreLostReply: true}, func(s *server) (err error) {
		for err = errResend; errors.Is(err, errResend); {
			g, err = a.attempt(ctx, s)
		}
		if failure := asRetryable(err); failure != nil {
			return &retryableError{error: failure.error, healthyAt: a.healthyAt}
		}
		return err
	})
	if err == nil {
		a.disconnect()
		return c.newPermit(ctx, r, g, nil)
	}
	a.displaced = errors.Is(err, ErrSuperseded) || errors.Is(err, ErrHolderInUse)
	a.abandon()
	if r.failOpen && errors.Is(err, ErrUnavailable) {
		return c.newPermit(ctx, r, grant{lease: lease{length: Forever}}, err)
	}
	return nil, err
}

// acquisition is the state of one call to Acquire.
type acquisition struct {
	*request
	client    *Client
	start     time.Duration
	healthyAt time.Duration // when a health check last passed during the wait

	// Unanswered requests stay connected until disconnect is called. They hold the place in the
	// queue until a newer request supersedes them.
	connCtx    context.Context
	disconnect context.CancelFunc

	last       *pendingAcquire
	unresolved int   // requests that may have been queued or granted without our knowledge
	superseded int   // SUPERSEDED replies attributed to those requests
	token      int64 // of a grant that certainly belongs to this call, or 0
	displaced  bool  // the holder ID now belongs to another caller, whose wait must not be canceled
}

func (a *acquisition) remainingWait() time.Duration { return max(0, a.wait-(a.client.now()-a.start)) }

// attempt sends one SEM.ACQUIRE to s and returns a grant that is safe to use.
func (a *acquisition) attempt(ctx context.Context, s *server) (grant, error) {
	if err := cmp.Or(context.Cause(ctx), a.checkWaiter(ctx)); err != nil {
		return grant{}, err
	}
	g, err := a.sendAndWait(ctx, s)
	switch superseded := errors.Is(err, ErrSuperseded); {
	case superseded && a.superseded < a.unresolved && (!a.named || a.exclusive):
		a.superseded++ // probably by one of our earlier requests, delayed in the network
		return g, errResend
	case superseded && a.exclusive:
		return g, ErrHolderInUse
	case err != nil:
		return g, err
	case !g.replayed || !a.named:
		a.token = g.token
	case a.exclusive && g.token != a.token:
		if a.token, err = a.findOwnToken(ctx); a.token != g.token {
			return g, cmp.Or(err, ErrHolderInUse)
		}
	}
	if !g.replayed && g.lease.fresh(a.client.now()) {
		return g, nil
	}
	g.replayed = g.token != a.token
	return a.refreshLease(ctx, s, g)
}

// refreshLease renews a grant of unknown age, so that the caller starts with a full lease.
func (a *acquisition) refreshLease(ctx context.Context, s *server, g grant) (_ grant, err error) {
	g.lease, err = a.client.renewOn(ctx, s, maxReplyTimeout, renewArgs(a.name, a.holder, g.token, a.lease))
	if err != nil || g.lease.length > 0 {
		return g, err
	}
	if a.token = 0; a.remainingWait() > 0 {
		return g, errResend
	}
	return g, &LostError{Name: a.name, Holder: a.holder, Token: g.token, Reason: ErrNotHeld}
}

// abandon undoes a failed acquisition. After cleanupTimeout, that continues in the background.
func (a *acquisition) abandon() {
	if a.unresolved == 0 && a.token == 0 {
		a.disconnect()
		return
	}
	ctx, done := context.WithTimeout(a.client.ctx, 2*maxReplyTimeout)
	if !a.client.spawn(func() { defer done(); a.cleanUp(ctx) }) {
		done()
	}
	_ = a.client.sleep(ctx, cleanupTimeout)
}

// cleanUp leaves the queue and releases any grant. It ignores errors, because waits and
// leases expire anyway. It never releases a grant that may belong to another process.
func (a *acquisition) cleanUp(ctx context.Context) {
	c := a.client
	if a.wait > 0 {
		// Disconnect soon in any case. A late SEM.CANCEL could hit the next user of the holder ID.
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout/2)
		defer cancel()
		context.AfterFunc(ctx, a.disconnect)
		if !a.displaced && a.checkWaiter(ctx) == nil {
			_, _ = c.Cancel(ctx, a.name, a.holder)
		}
	}
	<-a.last.done // otherwise the release could overtake the request
	a.disconnect()
	switch {
	case !a.named:
		a.token = AnyToken
	case a.last.err == nil && !a.last.grant.replayed:
		a.token = a.last.grant.token
	case a.exclusive && a.token == 0:
		a.token, _ = a.findOwnToken(ctx)
	}
	if a.token != 0 {
		_, _ = c.Release(ctx, a.name, a.holder, a.token)
	}
}
