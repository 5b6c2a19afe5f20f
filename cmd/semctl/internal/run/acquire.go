//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

const (
	// shownHolders is how many holders a progress report names.
	shownHolders = 2
	// Without a terminal, the time between progress reports grows from the first of these intervals to the
	// second. Each report costs up to four requests, and thousands of processes may be waiting.
	minProgressInterval = 5 * time.Second
	maxProgressInterval = time.Minute
)

// AcquireError reports that the job cannot start, because it lacks the permit of one limit.
type AcquireError struct {
	Limit Limit
	Err   error // as from [client.Client.Acquire]
}

// Error names the semaphore and the problem.
func (e *AcquireError) Error() string {
	return fmt.Sprintf("%s: %v", termtext.Quote(e.Limit.Name), e.Err)
}

// Unwrap returns Err.
func (e *AcquireError) Unwrap() error { return e.Err }

// acquire waits for all permits, and reports progress on stderr. It returns one of three results: the claims, the exit
// status for a signal that ended the wait, or an *AcquireError. In the last two cases, it has given up all permits.
func (r *Runner) acquire() (held claims, status int, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	start := time.Now()
	sig := r.interruptible(cancel, func() {
		held, err = r.acquireInOrder(ctx, start)

		// An outage that other jobs survive must not fail this one, just because it had one of its permits
		// already. So start again, like a job that has none.
		for ctx.Err() == nil && r.lostToOutage(held, start) {
			held.end(ctx, r.abandon)
			held, err = r.acquireInOrder(ctx, start)
		}
	})
	if statusWidth() > 0 {
		r.output.flush() // erase the status line before the job writes to the terminal
	}

	if sig == 0 && err == nil {
		return held, 0, nil
	}

	r.endAll(held, r.abandon)
	if sig != 0 {
		return nil, signalStatus(sig), nil
	}
	return nil, 0, err
}

// lostToOutage reports whether a permit is lost to an outage that does not end the wait, which began at start.
func (r *Runner) lostToOutage(held claims, start time.Time) bool {
	lost := held.firstLost()
	if lost == nil {
		return false
	}
	if r.cfg.FailOpen {
		return lost.permit.Context().Err() == nil // any other loss cancels the context
	}
	return errors.Is(lost.permit.Err(), client.ErrNotRenewed) && time.Since(start) < r.cfg.Wait
}

// acquireInOrder acquires one permit after the other, while the client renews the earlier ones. The wait began at
// start. The caller must end the permits that it returns, also after an error.
func (r *Runner) acquireInOrder(ctx context.Context, start time.Time) (held claims, err error) {
	for _, limit := range r.cfg.Limits {
		c := &claim{Limit: limit, report: r.output.reporter(limit.Name)}
		c.permit, err = r.await(ctx, c, held, start)
		if err == nil {
			held = append(held, c)
		}

		granted := err == nil && c.permit.Held()
		if granted || errors.Is(err, client.ErrNoPermit) {
			r.capacityChecks.Go(func() { r.checkCapacity(ctx, c) }) // the job need not wait for this
		}

		// Look for a loss first. If it has ended the wait, err says only that the wait was canceled.
		if lost := held.check(); lost != nil {
			return held, lost
		}
		if err != nil {
			return held, &AcquireError{limit, err}
		}
	}
	return held, nil
}

// await waits for the permit of c. It gives up as soon as one of the earlier permits is lost.
func (r *Runner) await(ctx context.Context, c *claim, earlier claims, start time.Time) (*client.Permit, error) {
	r.awaited.Store(c)
	defer r.awaited.Store(nil)

	// Until a server has answered, the address may be wrong, so give up after the client's retry timeout. From then on,
	// retry for the whole wait. Otherwise a short outage would fail a whole queue at once.
	if !r.cfg.FailOpen && r.retryUntil.Load() == nil {
		if err := r.client.Ready(ctx); err != nil {
			return nil, err
		}
		r.retryUntil.Store(new(start.Add(r.cfg.Wait)))
	}

	progress := &progress{Runner: r, claim: c, start: start, disabled: r.cfg.Quiet}
	options := append(slices.Concat(r.cfg.Options, c.Options()),
		client.Wait(max(0, r.cfg.Wait-time.Since(start))), // when the time is up, a free permit is still taken
		client.OnWait(progress.poll),
	)
	if r.cfg.FailOpen {
		options = append(options, client.FailOpen())
	} else {
		options = append(options, client.WaitThroughOutage())
	}
	if !earlier.failedOpen() { // otherwise the job has slept already
		options = append(options, client.FailOpenDelay(r.cfg.FailOpenDelay))
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := earlier.onLoss(cancel)
	defer stopWatching()

	return r.client.Acquire(ctx, c.Name, options...)
}

// checkCapacity warns if the semaphore does not have the requested capacity. It checks again only if
// the previous check was canceled. Calls for one claim must not overlap.
func (r *Runner) checkCapacity(ctx context.Context, c *claim) {
	if c.capacityChecked {
		return
	}
	actual, warning := c.CapacityWarning(ctx, r.client)
	if warning != "" {
		c.report.printf(event{Event: "capacity", Capacity: &actual}, "warning: %s", warning)
	}
	c.capacityChecked = warning != "" || ctx.Err() == nil
}

// reportOutage reports an outage during a wait. Later outages show up as failed renewals.
func (r *Runner) reportOutage(err error) {
	c := r.awaited.Load()
	if c == nil {
		return
	}

	timeout := r.cfg.Client.RetryTimeout
	if until := r.retryUntil.Load(); until != nil {
		timeout = max(timeout, time.Until(*until))
	}
	c.report.printf(event{Event: "outage", Error: err.Error()}, "%s", OutageWarning(err, timeout))
}

// progress reports the position in the queue of one semaphore.
type progress struct {
	*Runner
	claim    *claim
	start    time.Time         // when the wait for the first semaphore began
	next     time.Time         // when the next report is due; a status line on a terminal ignores this
	position int64             // the queue position in the latest line of text
	reason   client.WaitReason // the reason in that line
	disabled bool              // set by --quiet, or if the user lacks permission to inspect the queue
}

// poll is the client's OnWait function.
func (p *progress) poll(ctx context.Context, holder string) {
	p.checkCapacity(ctx, p.claim)
	if p.disabled {
		return
	}
	width := statusWidth()
	hasStatusLine := width > 0
	if !hasStatusLine && time.Now().Before(p.next) {
		return
	}

	queue, err := p.inspect(ctx, holder)
	if errors.Is(err, &client.Error{Code: "NOPERM"}) {
		p.disabled = true
	}
	if err != nil || queue.position == 0 {
		return
	}

	waited := time.Since(p.start)
	p.next = time.Now().Add(min(max(waited, minProgressInterval), maxProgressInterval))
	switch {
	case p.cfg.JSON:
		p.claim.report.emit(queue.event(waited))
	case hasStatusLine:
		p.claim.report.status(queue.text(waited, p.cfg.Wait), width)
	case queue.position != p.position || queue.reason != p.reason:
		p.reason = queue.reason
		p.position = queue.position
		p.claim.report.printf(queue.event(waited), "%s", queue.text(waited, p.cfg.Wait))
	}
}

// queueState is what a progress report shows.
type queueState struct {
	position  int64 // 0 if the request is not queued
	info      client.Info
	reason    client.WaitReason   // that of the request's group if it is known, and otherwise that of the semaphore
	nextStart time.Duration       // until the semaphore and the group allow a grant
	holders   []client.HolderInfo // at most shownHolders
}

func (p *progress) inspect(ctx context.Context, holder string) (queueState, error) {
	position, err := p.client.Position(ctx, p.claim.Name, holder)
	if err != nil {
		return queueState{}, err
	}
	info, err := p.client.Info(ctx, p.claim.Name)
	if err != nil {
		return queueState{}, err
	}

	queue := queueState{position: position, info: info, reason: info.WaitReason, nextStart: info.NextStart}

	// The request's group can wait for another reason than the other groups. The report can do without it, for example if the
	// user may not list groups.
	if p.cfg.Group != "" || info.Groups > 1 {
		if group, found, _ := p.client.FindGroup(ctx, p.claim.Name, p.cfg.Group); found {
			queue.reason = group.WaitReason
			queue.nextStart = max(info.NextStart, group.NextStart)
		}
	}

	queue.holders, err = p.client.FirstHolders(ctx, p.claim.Name, int(min(shownHolders, info.Holders)))
	return queue, err
}

// waiters returns the length of the queue. It is at least the position, so that a report never says "position 5
// of 4" if the queue shrank between the two requests.
func (q queueState) waiters() int64 { return max(q.position, q.info.Waiters) }

func (q queueState) event(waited time.Duration) event {
	e := event{
		Event:       "waiting",
		Position:    q.position,
		Waiters:     q.waiters(),
		WaitedMS:    waited.Milliseconds(),
		WaitReason:  string(q.reason),
		NextStartMS: q.nextStart.Milliseconds(),
	}
	if q.info.Capacity == 0 {
		e.Capacity = new(int64(0))
	}
	for _, h := range q.holders {
		e.Holders = append(e.Holders, eventHolder{
			Holder: termtext.Bytes(h.Holder),
			Label:  termtext.Bytes(h.Label),
			HeldMS: h.Held.Milliseconds(),
		})
	}
	return e
}

func (q queueState) text(waited, limit time.Duration) string {
	text := fmt.Sprintf("position %d of %d in the queue", q.position, q.waiters())
	if q.info.Groups > 1 {
		text = fmt.Sprintf("position %d in its group, %d waiting in total", q.position, q.waiters())
	}
	text += fmt.Sprintf(", waited %s of %s", termtext.FormatDuration(waited), termtext.FormatDuration(limit))
	if q.reason != client.WaitNone { // the request may have been granted since its position was read
		text += "; reason: " + string(q.reason)
	}
	if q.info.Capacity == 0 {
		text += "; paused (capacity 0)"
	}
	if q.nextStart > 0 {
		text += "; next start in " + termtext.FormatDuration(q.nextStart)
	}

	var holders []string
	for _, h := range q.holders {
		holders = append(holders, describeHolder(h))
	}
	if len(holders) > 0 {
		text += "; held by " + strings.Join(holders, ", ")
	}
	if len(holders) == shownHolders && q.info.Holders > shownHolders {
		text += fmt.Sprintf(" and %d more", q.info.Holders-shownHolders)
	}
	return text
}

func describeHolder(h client.HolderInfo) string {
	if h.Token == 0 {
		return termtext.Quote(h.Holder) // a raw client has no label, and its age is unknown
	}
	return fmt.Sprintf("%s (%s) for %s", termtext.Quote(h.Holder), termtext.Quote(h.Label), termtext.FormatDuration(h.Held))
}
