package client

import (
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// firstCheck delays the first health check and OnWait call, so that short waits cost nothing extra.
const firstCheck = 300 * time.Millisecond

// maxWaitPattern extracts the limit from the server's error for a WAIT above --max-wait.
// INFO has the same number, but not every user may run INFO.
var maxWaitPattern = regexp.MustCompile(`^ERR WAIT .*?(\d+)\D*--max-wait`)

// grant is a successful reply to SEM.ACQUIRE.
type grant struct {
	token    int64
	slots    list[Slots]
	lease    lease
	replayed bool
}

// pendingAcquire is a SEM.ACQUIRE in flight. Its result is valid once done is closed.
type pendingAcquire struct {
	done  chan struct{}
	grant grant
	err   error
}

// sendAndWait sends SEM.ACQUIRE and waits for the reply. It returns early, leaving the request
// pending, if ctx ends, the server fails a health check, or the request has to be extended.
func (a *acquisition) sendAndWait(ctx context.Context, s *server) (grant, error) {
	wanted, sentAt := a.remainingWait(), a.client.now()
	wait := min(wanted, time.Duration(s.maxWait.Load()))
	ctx, wake := context.WithCancelCause(ctx)
	defer wake(nil)
	if wait < wanted {
		// A request that times out loses its place, so supersede it well before that.
		defer time.AfterFunc(wait/2, func() { wake(errResend) }).Stop()
	}
	p := &pendingAcquire{done: make(chan struct{})}
	if !a.client.spawn(func() {
		p.grant, p.err = a.send(s, wait)
		close(p.done)
		wake(nil)
	}) {
		return grant{}, ErrClosed
	}
	a.last = p

	err := a.monitor(ctx, s, wait > 0)
	select {
	case <-p.done:
	default:
		a.unresolved++
		return grant{}, err
	}
	switch failure := asRetryable(p.err); {
	case failure != nil && (failure.maybeApplied || errors.Is(failure, semaphore.ErrShutdown)):
		a.unresolved++ // a server that shuts down leaves its waiters queued for a while
	case errors.Is(p.err, ErrNoPermit) && wait < wanted && a.client.now()-sentAt >= wait:
		return grant{}, errResend // this process was paused and missed the time to extend
	case errors.Is(p.err, errBadArgument) && s.learnMaxWait(p.err, wait):
		return grant{}, errResend
	}
	return p.grant, p.err
}

// send performs the round trip of one SEM.ACQUIRE.
func (a *acquisition) send(s *server, wait time.Duration) (g grant, err error) {
	g.lease.start = a.client.now()
	var reply any
	if wait == 0 {
		reply, err = s.call(a.connCtx, a.client.replyTimeout(), a.args(0))
	} else { // exempt from MaxConns, so that waiters cannot block renewals
		ctx, cancel := context.WithTimeout(a.connCtx, wait+maxReplyTimeout)
		defer cancel()
		reply, err = single(s.roundTrip(ctx, a.args(wait)))
	}
	if err != nil {
		return g, err
	}
	if reply == nil {
		return g, ErrNoPermit
	}
	var slot int64
	fields := tuple{new(string), &g.token, &slot, &g.lease.length, &g.replayed}
	if a.permits > 1 {
		fields = append(fields, &g.slots)
	}
	if err = decode(reply, fields); a.permits == 1 && slot >= 0 {
		g.slots = []Slots{{First: slot, Last: slot}}
	}
	return g, err
}

// monitor blocks until ctx ends or s fails a health check, and returns the reason.
// Without health checks, a dead server would look the same as a long queue.
func (a *acquisition) monitor(ctx context.Context, s *server, queued bool) error {
	if !queued { // the reply timeout is enough
		<-ctx.Done()
		return context.Cause(ctx)
	}
	c := a.client
	var previous error
	for delay := firstCheck; ; delay = checkInterval {
		if err := c.sleep(ctx, delay); err != nil {
			return err
		}
		err := c.cachedHealth(ctx, s)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			a.healthyAt = c.now()
			c.inOutage.Store(false)
			a.reportProgress(ctx)
		case previous != nil || !errors.Is(err, semaphore.ErrDown): // tolerate a brief election
			return err
		}
		previous = err
	}
}

func (a *acquisition) reportProgress(ctx context.Context) {
	if a.onWait != nil {
		ctx, cancel := context.WithTimeout(ctx, checkInterval)
		defer cancel()
		a.onWait(ctx, a.holder)
	}
}

// learnMaxWait records the limit if err rejects wait as too long.
// It reports whether a shorter wait can succeed.
func (s *server) learnMaxWait(err error, wait time.Duration) bool {
	match := maxWaitPattern.FindStringSubmatch(err.Error())
	if match == nil {
		return false
	}
	limit, err := time.ParseDuration(match[1] + "ms")
	if err != nil || limit == 0 || limit >= wait {
		return false
	}
	s.maxWait.Store(int64(limit))
	return true
}
