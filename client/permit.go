package client

import (
	"context"
	"runtime"
	"slices"
	"time"
)

// Slots is a range of slot numbers that includes both ends. A semaphore of capacity n has the slots 0 to n-1.
type Slots struct {
	First int64
	Last  int64
}

// Permit is the result of Acquire or Resume. It is safe for concurrent use.
//
// The caller must end it with Release, ReleaseAsync, ReleaseAt or Detach, even if its context has ended.
// Only the first of these calls has an effect; a later release returns the same result.
// If a permit is garbage-collected without such a call, the client logs a warning. It keeps
// renewing the lease, because the work may still be running.
//
// Token, Context, Lost, Err and Remaining read the clock. If the process was paused past its lease,
// the first of these calls marks the permit as lost, and cancels its context.
type Permit struct {
	// state is separate, so that the renewer needs no reference to the Permit. Otherwise, a forgotten
	// Permit would never be garbage-collected, and cleanup could not warn about it.
	state   *permitState
	cleanup runtime.Cleanup // warns if the Permit is garbage-collected before it ends
}

// newPermit wraps a grant and starts its renewer. If outage is not nil, it returns a placeholder.
func (c *Client) newPermit(ctx context.Context, r *request, g grant, outage error) *Permit {
	p := &Permit{state: newPermitState(ctx, c, r, g, outage)}
	p.cleanup = runtime.AddCleanup(p, (*permitState).warnUnreleased, p.state)
	return p
}

// Name returns the name of the semaphore.
func (p *Permit) Name() string { return p.state.request.name }

// Holder returns the holder ID.
func (p *Permit) Holder() string { return p.state.request.holder }

// Token returns the fencing token, which increases with every grant. It is 0 if Held is false.
// The token is valid only while Err returns nil.
func (p *Permit) Token() int64 {
	p.state.checkLease()
	return p.state.grant.token
}

// Slot returns the lowest slot that the permit occupies, counting from 0, or -1 if it has none.
func (p *Permit) Slot() int64 {
	if len(p.state.grant.slots) == 0 {
		return -1
	}
	return p.state.grant.slots[0].First
}

// Slots returns all occupied slots in ascending order. A resource that uses fencing must check the token for
// each of them.
func (p *Permit) Slots() []Slots { return slices.Clone(p.state.grant.slots) }

// Replayed reports whether the server returned an existing grant of the ID passed to [Holder], and not a new
// one.
func (p *Permit) Replayed() bool { return p.state.grant.replayed }

// Held reports whether a server granted the permit. It is false only for a FailOpen placeholder.
// Use Err to find out whether the permit is still valid.
func (p *Permit) Held() bool { return p.state.outage == nil }

// Outage returns the error that FailOpen suppressed, or nil.
func (p *Permit) Outage() error { return p.state.outage }

// Context returns a context that is canceled when the work must stop. Its cause is a *LostError,
// ErrReleased, or the cause of the context passed to Do.
//
// With FailOpen, a lease that runs out during an outage does not cancel it. Lost and Err still report that loss.
func (p *Permit) Context() context.Context {
	p.state.checkLease()
	return p.state.ctx
}

// Lost returns a channel that is closed when the permit is lost. A release does not close it.
func (p *Permit) Lost() <-chan struct{} {
	p.state.checkLease()
	return p.state.lostSignal
}

// Err returns a *LostError if the permit is lost. Otherwise, it returns the cause of Context, which
// is nil while the work may continue.
func (p *Permit) Err() error {
	p.state.checkLease()
	if lost := p.state.lostErr(); lost != nil {
		return lost
	}
	return context.Cause(p.state.ctx)
}

// Remaining returns how long the permit stays valid without another renewal.
// It is 0 if the permit is lost or has ended, and Forever if it does not expire.
func (p *Permit) Remaining() time.Duration {
	p.state.checkLease()
	if p.state.hasEnded() {
		return 0
	}
	return p.state.remaining()
}

// Lease returns the lease duration that the server last granted, or Forever.
func (p *Permit) Lease() time.Duration { return p.state.renewer.current().lease.length }

// LeaseReason says what has shortened that lease. With LeaseMaxHold, no renewal will extend it, unless the semaphore's
// MAXHOLD is raised.
func (p *Permit) LeaseReason() LeaseReason { return p.state.renewer.current().lease.reason }

// RenewErr returns the error of the latest renewal, or nil if it succeeded.
// The client keeps retrying, and the permit stays valid, until Remaining reaches 0.
func (p *Permit) RenewErr() error { return p.state.renewer.current().err }

// Settle states the real cost of the work, which replaces the estimate of [Cost]. It sends nothing: Release passes on
// the last value, and the server then charges or refunds the difference. Without a call, the estimate stands. It also
// stands if the permit expires, as it does after Detach, or after ReleaseAt with a time in the future.
//
// A negative cost is logged and ignored, because it would make the release fail. A call after the release is logged and
// ignored too.
// Unstable: it may change in any release.
func (p *Permit) Settle(cost int64) { p.state.settle(cost) }

// Release releases the permit. It takes no context, because it must also run after cancellation,
// and gives up after 10 seconds. It returns a *LostError if the permit was lost earlier, unless
// FailOpen let the work continue.
//
// If no server has answered, the client keeps the release, and sends it when one is ready, until [Client.Close].
// It does not for a permit from [Client.Resume] or with [Holder], which other work may be using by then. Such a
// permit stays held until its lease expires.
func (p *Permit) Release() error { return p.end(p.state.release) }

// ReleaseAsync is like Release, but does not wait for the server's reply, and so reports no error. It suits a request
// handler, whose caller should not wait for the release. [Client.Close] waits up to a second for such releases.
// If the release fails after [Permit.Settle], the client logs the cost.
//
// The release is sent before any later request of this client, unless the connection is down or congested. If the permit
// was granted without waiting, the release waits up to 2 ms for such a request, so that the server can fsync both at once.
func (p *Permit) ReleaseAsync() {
	_ = p.end(func() error {
		p.state.releaseAsync()
		return nil
	})
}

// ReleaseAt stops renewing and sets the lease to expire at t, so that the permit stays held until then, even if
// this process exits. If t has passed, ReleaseAt is the same as Release.
//
// Unless t has passed, the client keeps no release after a failure, and the permit stays held until its lease expires.
//
// If t is further away than the longest allowed lease, ReleaseAt blocks and keeps renewing until one lease
// covers the rest, or ctx ends. The permit still ends at the semaphore's Settings.MaxHold. It ends by expiring,
// so Settings.Quarantine applies.
func (p *Permit) ReleaseAt(ctx context.Context, t time.Time) error {
	return p.end(func() error { return p.state.releaseAt(ctx, t) })
}

// Detach stops renewing the permit without releasing it, and returns a handle. Until the lease expires, any process can
// pass that to [Client.Resume], or renew or release the permit by its holder ID.
//
// Detach returns a *LostError if the permit was lost earlier, and ErrReleased if it has already ended.
func (p *Permit) Detach() (handle string, err error) {
	endedBefore := p.state.hasEnded()
	if err := p.end(p.state.detach); err != nil {
		return "", err
	}
	if endedBefore {
		return "", ErrReleased
	}
	return formatHandle(p.state.request, p.state.grant), nil
}

func (p *Permit) end(finish func() error) error {
	p.cleanup.Stop()
	runtime.KeepAlive(p) // Stop requires that p is still reachable
	return p.state.end(finish)
}
