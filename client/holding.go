package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// releaseTimeout is the longest time that Permit.Release tries to reach a server.
const releaseTimeout = 10 * time.Second

// holding is the state behind a Permit.
type holding struct {
	client  *Client
	request *request
	grant   grant
	outage  error // set for a FailOpen placeholder

	ctx         context.Context // of the work
	cancel      context.CancelCauseFunc
	lostSignal  chan struct{} // closed when lost is set
	stopRenewer context.CancelFunc
	renewerDone chan struct{}

	mu        sync.Mutex
	lease     lease
	renewing  bool  // a renewal was started, and none has succeeded since
	renewErr  error // of the latest renewal
	lost      error // nil or a *LostError
	unguarded bool  // the work runs without a valid permit, and counts toward FailOpenLimit until it ends
	ended     bool  // end was called

	endOnce sync.Once
	endErr  error
}

// hold starts to renew a grant.
func (c *Client) hold(ctx context.Context, r *request, g grant, outage error) (*holding, error) {
	if !c.begin(&c.renewers) {
		return nil, ErrClosed
	}
	h := &holding{
		client:      c,
		request:     r,
		grant:       g,
		outage:      outage,
		lostSignal:  make(chan struct{}),
		renewerDone: make(chan struct{}),
		lease:       g.lease,
		unguarded:   outage != nil,
	}
	h.ctx, h.cancel = context.WithCancelCause(ctx)
	renewerCtx, stop := context.WithCancel(c.ctx)
	h.stopRenewer = stop

	go func() {
		defer c.renewers.Done()
		defer close(h.renewerDone)
		h.keepAlive(renewerCtx)
	}()
	return h, nil
}

// keepAlive renews the lease until ctx ends or the permit is lost.
func (h *holding) keepAlive(ctx context.Context) {
	length := h.request.lease // sent every time, in case another client has changed it
	renew := func(timeout time.Duration) (lease, error) {
		l, err := h.renew(ctx, timeout, length)
		if isBadArgument(err) {
			length = 0 // MAXLEASE was lowered, so accept what the server allows
		}
		return l, err
	}
	r := renewer{now: h.client.now, renew: renew, report: h.setLease}
	defer r.inFlight.Wait()

	if reason := r.run(ctx, h.grant.lease); reason != nil {
		h.markLost(reason)
		return
	}
	stoppedByClose := errors.Is(context.Cause(ctx), ErrClosed)
	if stoppedByClose && h.outage == nil { // a placeholder has nothing to lose
		h.markLost(ErrClosed)
	}
}

// renew sends one SEM.RENEW, if there is a connection within timeout.
func (h *holding) renew(ctx context.Context, timeout, length time.Duration) (lease, error) {
	h.mu.Lock()
	h.renewing = true
	h.mu.Unlock()

	f := h.client.failover
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrUnavailable)
	defer cancel()
	conn, err := f.connection(ctx)
	if err != nil {
		if state, _ := f.current(); state.failure != nil {
			return lease{}, state.failure // it has the reasons
		}
		return lease{}, err
	}

	// There is no timeout, because a second attempt would only queue behind this one.
	// If the server does not answer, the connection fails.
	l := lease{start: h.client.now()}
	args := renewArgs(h.request.name, h.request.holder, h.grant.token, length)
	replies, err := conn.roundTrip(context.Background(), immediate, args)
	if err == nil {
		err = firstTemporary(conn, replies)
	}
	if err != nil {
		return lease{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	err = decode(replies[0], &l.length)
	return l, err
}

func (h *holding) setLease(l lease, renewErr error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lease = l
	h.renewErr = renewErr
	h.renewing = renewErr != nil
}

func (h *holding) remaining() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.lost != nil:
		return 0
	case h.lease.length == Forever:
		return Forever
	}
	return max(0, h.lease.deadline()-h.client.now())
}

// checkLease returns the loss of the permit, if any. After a pause, the renewer may not have noticed it yet.
func (h *holding) checkLease() error {
	h.mu.Lock()
	expired := !h.ended && h.client.now() >= h.lease.deadline()
	h.mu.Unlock()

	if expired {
		h.markLost(ErrNotRenewed)
	}
	return h.lostErr()
}

func (h *holding) lostErr() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lost
}

// markLost ends the permit, and cancels the work unless it fails open. The first reason wins.
func (h *holding) markLost(reason error) {
	name := h.request.name

	h.mu.Lock()
	if h.lost != nil {
		h.mu.Unlock()
		return
	}
	h.lost = &LostError{Name: name, Holder: h.request.holder, Token: h.grant.token, Reason: reason}
	h.stopRenewer()
	continues := h.request.failOpen && !h.ended && h.lostToOutage(reason)
	if continues {
		h.unguarded = true
		h.client.failOpen.enter(name)
	} else {
		h.cancel(h.lost)
	}
	close(h.lostSignal)
	h.mu.Unlock()

	if continues {
		h.client.logger.Warn("semserver: the lease ran out during an outage; the work continues without a permit",
			"semaphore", name, "error", reason)
	}
}

// lostToOutage reports whether the lease ran out because no server could be reached. The caller holds h.mu.
func (h *holding) lostToOutage(reason error) bool {
	// A process that was paused has not even tried to renew.
	if !errors.Is(reason, ErrNotRenewed) || !h.renewing {
		return false
	}
	if h.renewErr != nil && !mayFailOpen(h.renewErr) {
		return false
	}
	return h.client.failover.unreachable()
}

// end stops the renewer, cancels the context and calls finish, all at most once.
func (h *holding) end(finish func() error) error {
	h.endOnce.Do(func() {
		_ = h.checkLease() // finish reports the loss

		h.mu.Lock()
		h.ended = true
		unguarded := h.unguarded
		h.mu.Unlock()

		h.stopRenewer()
		h.cancel(ErrReleased)
		if unguarded {
			h.client.failOpen.leave(h.request.name)
		}
		if h.outage == nil {
			h.endErr = finish()
		}
	})
	return h.endErr
}

// release sends SEM.RELEASE, and returns the result of Permit.Release. Only end calls it.
func (h *holding) release() error {
	lost := h.lostErr()
	if errors.Is(lost, ErrNotHeld) {
		return lost
	}

	// Release an expired permit too: a renewal whose reply was lost may have extended it.
	timeout := min(max(h.remaining(), cleanupTimeout), releaseTimeout)
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, ErrUnavailable)
	defer cancel()
	result, err := h.client.Release(ctx, h.request.name, h.request.holder, h.grant.token)

	switch {
	case h.unguarded: // constant since end has set h.ended
		return nil
	case lost != nil:
		return lost
	case err != nil:
		return fmt.Errorf("cannot release the permit for %q: %w", h.request.name, err)
	case result == NotFound:
		h.markLost(ErrNotHeld)
		return h.lostErr()
	}
	return nil
}

func (h *holding) warnUnreleased() {
	h.client.logger.Warn("semserver: a permit was garbage-collected without a release; call Release, or use Do",
		"semaphore", h.request.name, "holder", h.request.holder)
}
