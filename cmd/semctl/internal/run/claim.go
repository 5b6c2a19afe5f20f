//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/client"
)

// claim is the job's request for one semaphore, and then its permit.
type claim struct {
	Limit
	report          *reporter
	permit          *client.Permit // nil until Acquire has succeeded; can be a placeholder
	capacityChecked bool           // checkCapacity has finished, and need not ask again
}

// claims are the claims that have a permit, in the order of Config.Limits.
type claims []*claim

func (cs claims) permits() []*client.Permit {
	permits := make([]*client.Permit, len(cs))
	for i, c := range cs {
		permits[i] = c.permit
	}
	return permits
}

// failedOpen reports whether any of the permits is a placeholder.
func (cs claims) failedOpen() bool {
	return slices.ContainsFunc(cs, func(c *claim) bool { return !c.permit.Held() })
}

// firstLost returns the first claim whose permit is lost, or nil.
func (cs claims) firstLost() *claim {
	for _, c := range cs {
		if c.permit.Err() != nil {
			return c
		}
	}
	return nil
}

// check returns an *AcquireError if the job must not start, because a permit is lost.
func (cs claims) check() error {
	lost := cs.firstLost()
	if lost == nil {
		return nil
	}
	return &AcquireError{lost.Limit, fmt.Errorf("%w, because it was lost before it could be used", client.ErrNoPermit)}
}

// onLoss calls notify, from another goroutine, for each permit that is lost before stop returns.
//
// It watches Lost and not the permit's context. With FailOpen, a loss during an outage does not cancel the context.
func (cs claims) onLoss(notify func()) (stop func()) {
	stopped := make(chan struct{})
	var watchers sync.WaitGroup
	for _, c := range cs {
		watchers.Go(func() {
			select {
			case <-c.permit.Lost():
				notify()
			case <-stopped:
			}
		})
	}
	return func() {
		close(stopped)
		watchers.Wait()
	}
}

// endFunc ends the permit of a claim, and reports the result. ctx is canceled if a signal interrupts that.
type endFunc func(ctx context.Context, c *claim)

// end calls f for all claims at the same time, so that a slow release does not keep the other permits held.
func (cs claims) end(ctx context.Context, f endFunc) {
	var calls sync.WaitGroup
	for _, c := range cs {
		calls.Go(func() { f(ctx, c) })
	}
	calls.Wait()
}

// ending is work that ends permits. It runs in the background, so that a service can begin it while the supervisor goes on.
// Once it has started, its owner must pass it to Runner.finish.
type ending struct {
	work    func(ctx context.Context)
	cancel  context.CancelFunc // nil until the work has started
	running sync.WaitGroup
}

// start begins the work, unless it has begun already.
func (e *ending) start() {
	if e.cancel != nil {
		return
	}
	var ctx context.Context
	ctx, e.cancel = context.WithCancel(context.Background())
	e.running.Go(func() { e.work(ctx) })
}

// finish starts e if necessary, and waits for it. If one of terminationSignals arrives meanwhile, it closes the client, which
// makes the releases give up.
func (r *Runner) finish(e *ending) {
	// Discard the signals that are already pending. They were meant for the job, and must not interrupt the
	// releases.
	for len(r.signals) > 0 {
		r.ctrlC.note(<-r.signals)
	}

	e.start()
	defer e.cancel()
	abort := func() {
		e.cancel()
		_ = r.client.Close()
	}
	r.interruptible(abort, e.running.Wait)
}

// endAll is like claims.end, but a signal can interrupt it; see finish.
func (r *Runner) endAll(held claims, f endFunc) {
	r.finish(&ending{work: func(ctx context.Context) { held.end(ctx, f) }})
}

// abandon is the endFunc for a job that has not started. It releases the permit at the cost 0, unless another process
// may be working under the same grant. A release would then let one job too many in.
func (r *Runner) abandon(ctx context.Context, c *claim) {
	if !r.cfg.Takeover {
		c.permit.Settle(0)
		c.release(ctx, time.Now())
		return
	}

	if _, err := c.permit.Detach(); err != nil {
		c.report.lost(err)
		return
	}
	if c.permit.Held() {
		const reason = "another process with this holder ID may still be working"
		c.report.printf(event{Event: "unreleased", Error: reason}, "the permit stays held, because %s", reason)
	}
}

// release releases the permit now, or lets it expire at a later time, and reports the result.
func (c *claim) release(ctx context.Context, at time.Time) {
	p := c.permit
	if !p.Held() {
		_ = p.Release() // a placeholder sends nothing
		return
	}

	warned := make(chan struct{})
	warning := time.AfterFunc(max(0, time.Until(at))+warnAfter, func() {
		defer close(warned)
		c.report.printf(event{Event: "releasing"}, "still trying to release the permit")
	})
	err := p.ReleaseAt(ctx, at)
	if !warning.Stop() {
		<-warned // the warning has begun, and must finish before Close shuts down the output
	}

	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	// With FailOpen, ReleaseAt returns nil for a lease that ran out during an outage. Report that loss anyway.
	if err == nil && isLoss(p.Err()) {
		err = p.Err()
	}
	switch {
	case err == nil:
		c.report.emit(event{Event: "released", RemainingMS: max(0, time.Until(at)).Milliseconds()})
	case isLoss(err):
		c.report.lost(err)
	default:
		c.report.printf(event{Event: "unreleased", Error: err.Error()}, "%v; the permit stays held until its lease expires", err)
	}
}

func isLoss(err error) bool {
	_, ok := errors.AsType[*client.LostError](err)
	return ok
}
