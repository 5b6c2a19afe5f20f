package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// cleanupTimeout is how long a caller waits for best-effort cleanup after a failure.
	cleanupTimeout = time.Second

	// The first call of OnWait is delayed, so that short waits cost nothing extra.
	firstProgress    = 300 * time.Millisecond
	progressInterval = time.Second
)

// Do runs work while holding a permit, and releases the permit afterwards, even if work panics.
// ctx covers the whole job: work gets a context that ends with ctx, or when the permit is lost.
// To limit only the time in the queue, use [Wait].
//
// Do returns the error of Acquire or of work. If a loss of the permit canceled the work, the
// error includes a *LostError. A failed release is not reported, because the lease will expire.
func (c *Client) Do(ctx context.Context, name string, work func(context.Context, *Permit) error, options ...Option) (err error) {
	p, err := c.acquire(ctx, ctx, name, options)
	if err != nil {
		return err
	}
	defer func() {
		releaseErr := p.Release()
		if lost, ok := errors.AsType[*LostError](releaseErr); ok && !errors.Is(err, lost) {
			err = errors.Join(err, lost)
		}
	}()

	// A pause or a slow reply can use up the lease before the work has begun.
	if err := p.Err(); err != nil {
		return err
	}
	return work(p.Context(), p)
}

// Acquire waits for a permit from the named semaphore, and renews it until [Permit.Release].
// It waits until ctx ends, or as long as [Wait] allows. ctx limits only the wait: the permit's
// context has the values of ctx, but not its deadline or cancellation.
//
// In addition to the errors listed at [Client], Acquire returns ErrInvalid, a *NoPermitError or
// ErrHolderInUse. After an error, it leaves the queue and releases any late grant, provided that
// a server is reachable. That can delay its return by up to a second.
func (c *Client) Acquire(ctx context.Context, name string, options ...Option) (*Permit, error) {
	return c.acquire(ctx, context.WithoutCancel(ctx), name, options)
}

// acquire waits until ctx ends, and derives the permit's context from workCtx.
func (c *Client) acquire(ctx, workCtx context.Context, name string, options []Option) (*Permit, error) {
	r, err := newRequest(name, options)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err := c.beginAcquisition(); err != nil {
		return nil, err
	}
	defer c.acquisitions.Done()

	a := &acquisition{wait: newWait(r, c.now()), client: c}
	g, err := a.run(ctx)
	if err == nil && c.ctx.Err() != nil {
		err = ErrClosed // nobody would renew or release the grant
	}
	if err == nil {
		return c.newPermit(workCtx, r, g, nil), nil
	}

	a.abandon(err)
	if !a.unguarded {
		return nil, err
	}
	c.failOpen.warn(name, err)
	placeholder := grant{lease: lease{length: Forever}}
	return c.newPermit(workCtx, r, placeholder, err), nil
}

// grant is a successful reply to SEM.ACQUIRE.
type grant struct {
	token    int64
	slots    arrayOf[Slots] // empty if the permits have no slots
	lease    lease
	replayed bool // the holder already had this grant
}

// acquisition is the state of one call to Acquire.
type acquisition struct {
	*wait
	client *Client

	pending   bool  // the wait was withdrawn, but its outcome has not arrived yet
	ownToken  int64 // the token of a grant that certainly belongs to this call, or 0
	unguarded bool  // the work may start without a permit
}

// run returns a grant that is safe to use.
func (a *acquisition) run(ctx context.Context) (grant, error) {
	for {
		a.client.waits.add(a.wait)
		o, err := a.await(ctx)
		if err != nil {
			a.withdraw()
			return grant{}, err
		}

		a.unguarded = o.unguarded
		g, err := a.accept(o)
		if err != nil {
			return grant{}, err
		}
		if !g.replayed && g.lease.fresh(a.client.now()) {
			return g, nil
		}

		// The server also replays a grant whose first reply we lost. To the caller, that grant is new.
		if g.token == a.ownToken {
			g.replayed = false
		}

		// The lease began at an unknown time during the wait, so restart it.
		g.lease, err = a.restartLease(ctx, g.token)
		switch {
		case a.failOpen && mayFailOpen(err):
			continue // the next attempt fails open, or gets the same grant again
		case err != nil:
			return grant{}, err
		case g.lease.length > 0:
			return g, nil
		}

		// The grant ended before it could be used, so queue again if there is time left.
		a.ownToken = 0
		if a.client.now() >= a.deadline {
			return grant{}, &NoPermitError{Name: a.name, Reason: ErrNoPermit}
		}
	}
}

// await returns the outcome of the wait, or an error if the caller or the client gives up first.
func (a *acquisition) await(ctx context.Context) (outcome, error) {
	var progress <-chan time.Time
	if a.onWait != nil {
		progress = time.After(firstProgress)
	}
	for {
		select {
		case o := <-a.outcome:
			return o, nil
		case <-ctx.Done():
			return outcome{}, context.Cause(ctx)
		case <-a.client.ctx.Done():
			return outcome{}, ErrClosed
		case <-progress:
			a.reportProgress(ctx)
			progress = time.After(progressInterval)
		}
	}
}

// reportProgress calls OnWait if the client is connected. If the wait ends meanwhile, it interrupts that call.
func (a *acquisition) reportProgress(ctx context.Context) {
	state, _ := a.client.failover.current()
	if !state.connected() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, progressInterval)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case o := <-a.outcome:
			a.outcome <- o // leave it for await; no other outcome can take the room
			cancel()
		case <-ctx.Done():
		}
	})

	a.onWait(ctx, a.holder)
	cancel()
	watcher.Wait()
}

// accept converts an outcome to a grant or to an error of Acquire, and notes a grant that is ours.
func (a *acquisition) accept(o outcome) (grant, error) {
	if o.err != nil {
		return grant{}, o.err
	}
	if reply, ok := o.reply.(*Error); ok {
		return grant{}, a.explain(reply)
	}
	if isRefusal(o.reply) {
		ms, _ := o.reply.(int64)
		retryAfter := time.Duration(ms) * time.Millisecond
		return grant{}, &NoPermitError{Name: a.name, RetryAfter: retryAfter, Reason: ErrNoPermit}
	}

	g := grant{lease: lease{start: a.sentAt}}
	var holder string
	var slot int64
	fields := tuple{&holder, &g.token, &slot, &g.lease.length, &g.replayed}
	if a.permits > 1 { // only then did the request ask for SLOTS
		fields = append(fields, &g.slots)
	}
	if err := decode(o.reply, fields); err != nil {
		return grant{}, err
	}
	if a.permits == 1 && slot >= 0 {
		g.slots = []Slots{{First: slot, Last: slot}}
	}

	mayBelongToOther := g.replayed && a.mayShareHolder()
	if !mayBelongToOther {
		a.ownToken = g.token
	}
	return g, nil
}

// isRefusal reports whether a reply means "no permit". It is null, or the time until a retry makes sense.
func isRefusal(reply any) bool {
	_, isDelay := reply.(int64)
	return reply == nil || isDelay
}

// explain converts an error reply to the error that Acquire documents for it.
func (a *acquisition) explain(reply *Error) error {
	switch {
	case errors.Is(reply, errQueueFull):
		return &NoPermitError{Name: a.name, Reason: fmt.Errorf("%w: %w", ErrQueueFull, reply)}
	case errors.Is(reply, ErrUnblocked):
		return &NoPermitError{Name: a.name, Reason: fmt.Errorf("%w: %w", ErrNoPermit, reply)}
	case errors.Is(reply, ErrInUse):
		return ErrHolderInUse
	case errors.Is(reply, ErrSuperseded) && a.exclusive:
		return ErrHolderInUse // another process has taken over the ID
	case errors.Is(reply, ErrNoSemaphore) && a.capacity == nil:
		return fmt.Errorf("%w %q; create it, or pass a capacity", reply, a.name)
	}
	return reply
}

// restartLease renews a grant. The length of the result is 0 if the grant is no longer held.
func (a *acquisition) restartLease(ctx context.Context, token int64) (lease, error) {
	// If the renewal fails, it does not matter whether it was applied.
	args := renewArgs(a.name, a.holder, token, a.lease)
	result, err := a.client.failover.exec(ctx, immediate, readOnly, args)
	if err != nil {
		return lease{}, err
	}
	l := lease{start: result.sentAt}
	err = decode(result.replies[0], &l.length)
	return l, err
}

// withdraw stops the wait after its caller has given up.
func (a *acquisition) withdraw() {
	a.client.waits.withdraw(a.wait)
	select {
	case o := <-a.outcome:
		a.discard(o)
	default:
		a.pending = true
	}
}

// discard takes note of an outcome that nobody wants anymore, so that cleanUp can undo it.
func (a *acquisition) discard(o outcome) {
	if o.unguarded {
		a.client.failOpen.leave(a.name)
	}
	_, _ = a.accept(o) // sets ownToken
}

// abandon undoes an acquisition that has failed with err. After cleanupTimeout, that continues in the background.
func (a *acquisition) abandon(err error) {
	// The order matters: unresolved may be read only after the outcome has arrived.
	needsCleanup := a.pending || a.unresolved > 0 || a.ownToken != 0
	if !needsCleanup {
		return
	}

	// If another process has taken over the holder ID, the wait in the queue is no longer ours.
	mayBeQueued := a.timeout > 0 && !errors.Is(err, ErrSuperseded)

	done := make(chan struct{})
	a.client.acquisitions.Go(func() {
		defer close(done)
		a.cleanUp(mayBeQueued)
	})
	if isConnectionError(err) {
		return // waiting for a server is pointless
	}
	select {
	case <-done:
	case <-time.After(cleanupTimeout):
	}
}

// cleanUp leaves the queue and releases any grant. It ignores errors, because waits and leases expire
// anyway. It never releases a grant that may belong to another process.
func (a *acquisition) cleanUp(mayBeQueued bool) {
	ctx := context.Background() // the retry timeout and Close end the commands
	if mayBeQueued {
		_, _ = a.client.remove(ctx, a.appendOwner([]any{"SEM.CANCEL", a.name, a.holder}))
	}
	if a.pending {
		a.discard(<-a.outcome)
	}

	release := []any{"SEM.RELEASE", a.name, a.holder}
	switch {
	case a.unresolved > 0 && !a.mayShareHolder():
		// There may be a grant whose token we never saw.
		_, _ = a.client.remove(ctx, a.appendOwner(release))
	case a.ownToken != 0:
		_, _ = a.client.remove(ctx, appendToken(release, a.ownToken))
	}
}
