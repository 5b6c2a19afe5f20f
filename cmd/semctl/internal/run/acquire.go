//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

const (
	// shownHolders is how many holders a progress report names.
	shownHolders = 2
	// Without a terminal, progress reports back off between these intervals, because thousands of
	// processes may be waiting.
	minProgressInterval = 5 * time.Second
	maxProgressInterval = time.Minute
)

// Acquire waits for the permit and reports progress on stderr. It returns one of three results: the
// permit, the exit status for a signal that ended the wait, or the client's error.
func (r *Runner) Acquire() (p *client.Permit, status int, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	progress := &progress{Runner: r, start: time.Now(), disabled: r.cfg.Quiet}
	options := append(slices.Clone(r.cfg.Options), client.OnWait(progress.poll))
	sig := interruptible(r.signals, cancel, func() {
		p, err = r.client.Acquire(ctx, r.cfg.Semaphore, options...)
	})
	r.acquired.Store(true)
	if statusWidth() > 0 {
		r.report.flush() // erase the status line before the job writes to the terminal
	}
	if sig != 0 {
		if err == nil {
			r.release(p, time.Now())
		}
		return nil, signalStatus(sig), nil
	}
	if err == nil && p.Held() || errors.Is(err, client.ErrNoPermit) {
		r.capacityCheck.Go(func() { r.checkCapacity(ctx) }) // the job need not wait for this
	}
	return p, 0, err
}

// checkCapacity warns if the semaphore does not have the requested capacity. It checks again only if
// the previous check was canceled. Calls must not overlap.
func (r *Runner) checkCapacity(ctx context.Context) {
	if r.capacityChecked {
		return
	}
	actual, warning := CapacityWarning(ctx, r.client, r.cfg.Semaphore, r.cfg.Capacity)
	if warning != "" {
		r.report.printf(event{Event: "capacity", Capacity: &actual}, "%s", warning)
	}
	r.capacityChecked = warning != "" || ctx.Err() == nil
}

// reportOutage reports an outage during Acquire. Later outages show up as failed renewals.
func (r *Runner) reportOutage(err error) {
	if !r.acquired.Load() {
		r.report.printf(event{Event: "outage", Error: err.Error()}, "%s", OutageWarning(err, r.cfg.Client.RetryTimeout))
	}
}

// progress reports the queue position during Acquire.
type progress struct {
	*Runner
	start, next time.Time
	position    int64 // as last printed
	disabled    bool
}

func (p *progress) poll(ctx context.Context, holder string) {
	p.checkCapacity(ctx)
	width := statusWidth()
	if p.disabled || width == 0 && time.Now().Before(p.next) {
		return
	}
	e, text, err := p.describe(ctx, holder)
	p.disabled = errors.Is(err, &client.Error{Code: "NOPERM"})
	if err != nil || e.Position == 0 {
		return
	}
	p.next = time.Now().Add(min(max(time.Since(p.start), minProgressInterval), maxProgressInterval))
	switch {
	case p.cfg.JSON:
		p.report.emit(e)
	case width > 0:
		p.report.status(text, width)
	case e.Position != p.position:
		p.position = e.Position
		p.report.printf(e, "%s", text)
	}
}

// describe returns the state of the wait as an event and as text.
func (p *progress) describe(ctx context.Context, holder string) (e event, text string, err error) {
	name, waited := p.cfg.Semaphore, time.Since(p.start)
	position, err := p.client.Position(ctx, name, holder)
	if err != nil {
		return e, "", err
	}
	info, err := p.client.Info(ctx, name)
	if err != nil {
		return e, "", err
	}
	e = event{Event: "waiting", Position: position, Waiters: max(position, info.Waiters), WaitedMS: waited.Milliseconds()}
	text = fmt.Sprintf("position %d of %d in the queue", position, e.Waiters)
	if info.Groups > 1 {
		text = fmt.Sprintf("position %d in its group, %d waiting in total", position, e.Waiters)
	}
	text += fmt.Sprintf(", waited %s of %s", termtext.FormatDuration(waited), termtext.FormatDuration(p.cfg.Wait))
	if info.Capacity == 0 {
		e.Capacity = new(int64)
		text += "; paused (capacity 0)"
	}
	if info.NextStart > 0 {
		text += "; next start in " + termtext.FormatDuration(info.NextStart)
	}
	separator := "; held by "
	for h, err := range p.client.Holders(ctx, name) {
		if err != nil {
			return e, "", err
		}
		if len(e.Holders) == shownHolders {
			text += fmt.Sprintf(" and %d more", max(1, info.Holders-shownHolders))
			break
		}
		e.Holders = append(e.Holders, eventHolder{termtext.Bytes(h.Holder), termtext.Bytes(h.Label), h.Held.Milliseconds()})
		text += fmt.Sprintf("%s%s (%s) for %s", separator, termtext.Quote(h.Holder), termtext.Quote(h.Label), termtext.FormatDuration(h.Held))
		separator = ", "
	}
	return e, text, nil
}
