package semhttp

import (
	"context"
	"fmt"
	"time"

	"github.com/semserver/semserver/client"
)

const (
	// pausesLifetime is how long the waiting requests share one reading of the pauses. It is shorter than the time until a
	// request first looks at them, so none sees a pause that had ended before it arrived.
	pausesLifetime = 250 * time.Millisecond

	// maxWatchedGroups bounds the work of one reading. The requests of further groups wait out their group's pause.
	maxWatchedGroups = 1000
)

// errLongPause ends a wait that cannot succeed.
var errLongPause = fmt.Errorf("%w before a pause ends", client.ErrNoPermit)

// watchPauses returns an option that calls endWait if a pause outlasts the wait for a limit. The server keeps such a request in
// the queue, because the pause may be lifted. But an HTTP caller is better served by an early 429 that says when to retry.
func (l *Limiter) watchPauses(limit Limit, wait time.Duration, endWait context.CancelCauseFunc) client.Option {
	if wait == client.Forever {
		return nil
	}
	deadline := time.Now().Add(wait)

	return client.OnWait(func(ctx context.Context, _ string) {
		end := l.pauseEnd(ctx, limit.Name, client.DemandOf(limit.Options...).Group)
		if end.After(deadline) {
			endWait(errLongPause)
		}
	})
}

// pauses is one reading of the pauses of a semaphore. Thousands of waiting requests can share it.
type pauses struct {
	done chan struct{} // closed when the other fields are set

	end       time.Time            // of the semaphore's pause; zero if there is none
	groupEnds map[string]time.Time // only of groups that are paused
}

// pauseEnd returns when the pauses of a semaphore and of a group are over. It returns the zero time if it knows of none.
func (l *Limiter) pauseEnd(ctx context.Context, name, group string) time.Time {
	entry, shared := l.pauses.LoadOrStore(name, &pauses{done: make(chan struct{})})
	p := entry.(*pauses)
	if !shared {
		// The lifetime begins before the reading, which may be slow.
		time.AfterFunc(pausesLifetime, func() { l.pauses.Delete(name) })
		p.read(ctx, l.Client, name)
	}

	select {
	case <-p.done:
	case <-ctx.Done():
		return time.Time{}
	}
	if end := p.groupEnds[group]; end.After(p.end) {
		return end
	}
	return p.end
}

// read asks the server for the pauses. After an error, the requests go on waiting, and a later reading tries again.
func (p *pauses) read(ctx context.Context, c *client.Client, name string) {
	defer close(p.done)
	start := time.Now() // so that a slow reply never makes a pause look longer

	info, err := c.Info(ctx, name)
	if err != nil {
		return
	}
	if info.Paused > 0 {
		p.end = start.Add(info.Paused)
	}

	if info.Groups == 0 { // always in Redis mode, which rejects the listing
		return
	}
	p.groupEnds = map[string]time.Time{}
	seen := 0
	for group, err := range c.Groups(ctx, name) {
		seen++
		if err != nil || seen > maxWatchedGroups {
			return
		}
		if group.Paused > 0 {
			p.groupEnds[group.Group] = start.Add(group.Paused)
		}
	}
}
