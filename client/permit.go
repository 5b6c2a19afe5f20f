package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// releaseTimeout is the longest time that Permit.Release tries to reach a server.
const releaseTimeout = 10 * time.Second

// Slots is an inclusive range of slot numbers.
type Slots = semaphore.Range

// Permit is the result of Acquire. It is safe for concurrent use.
//
// The caller must end it with Release, ReleaseAt or Detach, even if its context has ended.
// Only the first of these calls has an effect; later calls return the same result.
type Permit struct {
	client  *Client
	request *request
	grant   grant
	outage  error // set for a FailOpen placeholder

	ctx         context.Context
	cancel      context.CancelCauseFunc
	stopRenewer context.CancelFunc
	renewerDone chan struct{}

	mu       sync.Mutex
	lease    lease
	renewErr error
	lost     error // nil or a *LostError

	endOnce sync.Once
	endErr  error
}

// newPermit wraps a grant and starts its renewer.
func (c *Client) newPermit(ctx context.Context, r *request, g grant, outage error) (*Permit, error) {
	renewing, stop := context.WithCancel(c.ctx)
	p := &Permit{client: c, request: r, grant: g, lease: g.lease, outage: outage, stopRenewer: stop, renewerDone: make(chan struct{})}
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	if !c.spawn(func() { p.keepAlive(renewing) }) {
		p.cancel(ErrClosed)
		return nil, ErrClosed
	}
	return p, nil
}

// Name returns the name of the semaphore.
func (p *Permit) Name() string { return p.request.name }

// Holder returns the holder ID.
func (p *Permit) Holder() string { return p.request.holder }

// Token returns the fencing token, which increases with every grant. It is 0 if Held is false.
func (p *Permit) Token() int64 { return p.grant.token }

// Slot returns the lowest slot that the permit occupies, counting from 0, or -1 if it has none.
func (p *Permit) Slot() int64 {
	if len(p.grant.slots) == 0 {
		return -1
	}
	return p.grant.slots[0].First
}

// Slots returns all occupied slots in ascending order. Fencing must check the token for each slot.
func (p *Permit) Slots() []Slots { return slices.Clone(p.grant.slots) }

// Replayed reports whether the ID passed to Holder already had this grant.
func (p *Permit) Replayed() bool { return p.grant.replayed }

// Held reports whether a server granted the permit. It is false only for a FailOpen placeholder.
// Use Err to find out whether the permit is still valid.
func (p *Permit) Held() bool { return p.outage == nil }

// Outage returns the error that FailOpen suppressed, or nil.
func (p *Permit) Outage() error { return p.outage }

// Context returns a context that is canceled when the work must stop. Its cause is a *LostError,
// ErrReleased, ErrClosed, or the cause of the context passed to Acquire.
func (p *Permit) Context() context.Context { return p.ctx }

// Err returns nil while the work may continue, and the cause of Context afterwards.
// It reads the clock, so it is accurate immediately after the process resumes from a pause.
func (p *Permit) Err() error {
	if p.ctx.Err() == nil && p.Remaining() == 0 {
		p.markLost(ErrNotRenewed)
	}
	return context.Cause(p.ctx)
}

// Remaining returns how long the permit stays valid without another renewal.
// It is 0 if the permit is lost, and Forever if it does not expire.
func (p *Permit) Remaining() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.lost != nil:
		return 0
	case p.lease.length == Forever:
		return Forever
	}
	return max(0, p.lease.deadline()-p.client.now())
}

// Lease returns the lease duration that the server last granted, or Forever.
func (p *Permit) Lease() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lease.length
}

// RenewErr returns the error of the latest renewal, or nil if it succeeded.
// The client keeps retrying, and the permit stays valid, until Remaining reaches 0.
func (p *Permit) RenewErr() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.renewErr
}

// Release releases the permit. It takes no context, because it must also run after cancellation,
// and gives up after 10 seconds. It returns a *LostError if the permit was lost earlier.
// After any other error, the server releases the permit when its lease expires.
func (p *Permit) Release() error { return p.end(p.release) }

// ReleaseAt stops renewing and sets the lease to expire at t, so that the permit stays held until
// then, even if this process exits. If t has passed, it is the same as Release.
//
// If t is further away than the longest allowed lease, ReleaseAt blocks and keeps renewing until
// one lease covers the rest, or ctx ends. MAXHOLD and QUARANTINE apply as for any lease.
func (p *Permit) ReleaseAt(ctx context.Context, t time.Time) error {
	return p.end(func() error {
		<-p.renewerDone
		for rest := time.Until(t); rest > 0 && p.lostErr() == nil; rest = time.Until(t) {
			granted, err := p.client.Renew(ctx, p.Name(), p.Holder(), p.Token(), rest)
			tooLong := errors.Is(err, errBadArgument)
			if tooLong {
				granted, err = p.client.Renew(ctx, p.Name(), p.Holder(), p.Token(), 0)
			}
			switch {
			case err != nil:
				return fmt.Errorf("extend the permit for %q: %w", p.Name(), err)
			case granted == 0:
				p.markLost(ErrNotHeld)
			case !tooLong:
				return nil
			}
			if err := p.client.sleep(ctx, min(granted, rest)/3); err != nil {
				return err
			}
		}
		return p.release()
	})
}

// Detach stops renewing the permit without releasing it. Until the lease expires, any process can
// renew or release it by its holder ID. Detach returns a *LostError if the permit was lost earlier.
func (p *Permit) Detach() error {
	return p.end(func() error {
		<-p.renewerDone // a late renewal would overwrite the lease that the next owner sets
		return p.lostErr()
	})
}

// end stops the renewer, cancels the context and calls finish, all at most once.
func (p *Permit) end(finish func() error) error {
	p.endOnce.Do(func() {
		if p.Remaining() == 0 { // after a pause, the renewer may not have noticed yet
			p.markLost(ErrNotRenewed)
		}
		p.stopRenewer()
		p.cancel(ErrReleased)
		if p.Held() {
			p.endErr = finish()
		}
	})
	return p.endErr
}

func (p *Permit) release() error {
	lost := p.lostErr()
	if errors.Is(lost, ErrNotHeld) {
		return lost
	}
	// Release an expired permit too: a renewal whose reply was lost may have extended it.
	timeout := min(max(p.Remaining(), cleanupTimeout), releaseTimeout)
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, ErrUnavailable)
	defer cancel()
	result, err := p.client.Release(ctx, p.Name(), p.Holder(), p.Token())
	switch {
	case lost != nil:
		return lost
	case err != nil:
		return fmt.Errorf("cannot release the permit for %q: %w", p.Name(), err)
	case result == NotFound:
		p.markLost(ErrNotHeld)
		return p.lostErr()
	}
	return nil
}

func (p *Permit) setLease(l lease, renewErr error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lease, p.renewErr = l, renewErr
}

// markLost ends the permit. The first reason wins.
func (p *Permit) markLost(reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == nil {
		p.lost = &LostError{Name: p.Name(), Holder: p.Holder(), Token: p.Token(), Reason: reason}
		p.stopRenewer()
		p.cancel(p.lost)
	}
}

func (p *Permit) lostErr() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lost
}
