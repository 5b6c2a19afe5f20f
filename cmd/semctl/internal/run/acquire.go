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
	// maxSearchedGroups is how many groups a progress report reads to find its own. They fit into one reply.
	maxSearchedGroups = 500
	// Without a terminal, the time between progress reports grows from the first of these intervals to the
	// second. Each report costs up to four requests, and thousands of processes may be waiting.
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
			r.refund(p)
			r.release(p, time.Now()) // the grant arrived together with the signal
		}
		return nil, signalStatus(sig), nil
	}

	granted := err == nil && p.Held()
	if granted || errors.Is(err, client.ErrNoPermit) {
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
	start    time.Time         // when the wait began
	next     time.Time         // when the next report is due; a status line on a terminal ignores this
	position int64             // the queue position in the latest line of text
	reason   client.WaitReason // the reason in that line
	disabled bool              // set by --quiet, or if the user lacks permission to inspect the queue
}

// poll is the client's OnWait function.
func (p *progress) poll(ctx context.Context, holder string) {
	p.checkCapacity(ctx)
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
		p.report.emit(queue.event(waited))
	case hasStatusLine:
		p.report.status(queue.text(waited, p.cfg.Wait), width)
	case queue.position != p.position || queue.reason != p.reason:
		p.reason = queue.reason
		p.position = queue.position
		p.report.printf(queue.event(waited), "%s", queue.text(waited, p.cfg.Wait))
	}
}

// queueState is what a progress report shows.
type queueState struct {
	position    int64 // 0 if the request is not queued
	info        client.Info
	reason      client.WaitReason   // that of the request's group if it is known, and otherwise that of the semaphore
	nextStart   time.Duration       // until the semaphore and the group allow a grant
	holders     []client.HolderInfo // at most shownHolders
	moreHolders bool
}

func (p *progress) inspect(ctx context.Context, holder string) (queueState, error) {
	position, err := p.client.Position(ctx, p.cfg.Semaphore, holder)
	if err != nil {
		return queueState{}, err
	}
	info, err := p.client.Info(ctx, p.cfg.Semaphore)
	if err != nil {
		return queueState{}, err
	}

	queue := queueState{position: position, info: info, reason: info.WaitReason, nextStart: info.NextStart}
	if group, found := p.findGroup(ctx, info); found {
		queue.reason = group.WaitReason
		queue.nextStart = max(info.NextStart, group.NextStart)
	}

	for h, err := range p.client.Holders(ctx, p.cfg.Semaphore) {
		if err != nil {
			return queueState{}, err
		}
		if len(queue.holders) == shownHolders {
			queue.moreHolders = true
			break
		}
		queue.holders = append(queue.holders, h)
	}
	return queue, nil
}

// findGroup looks for the request's group, which can wait for another reason than the other groups. The report can
// do without it, so findGroup gives up if there are very many groups, or if the user may not list them.
func (p *progress) findGroup(ctx context.Context, info client.Info) (group client.GroupInfo, found bool) {
	usesGroups := p.cfg.Group != "" || info.Groups > 1
	if !usesGroups {
		return client.GroupInfo{}, false
	}

	searched := 0
	for g, err := range p.client.Groups(ctx, p.cfg.Semaphore) {
		if err != nil {
			break
		}
		if g.Group == p.cfg.Group {
			return g, true
		}
		searched++
		if searched == maxSearchedGroups {
			break
		}
	}
	return client.GroupInfo{}, false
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
		holders = append(holders,
			fmt.Sprintf("%s (%s) for %s", termtext.Quote(h.Holder), termtext.Quote(h.Label), termtext.FormatDuration(h.Held)))
	}
	if len(holders) > 0 {
		text += "; held by " + strings.Join(holders, ", ")
	}
	if q.moreHolders {
		text += fmt.Sprintf(" and %d more", max(1, q.info.Holders-shownHolders))
	}
	return text
}
