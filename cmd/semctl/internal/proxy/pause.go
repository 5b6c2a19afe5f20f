package proxy

import (
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/semaphore"
)

const (
	// pauseTimeout is how long a response is held back for its pause to be confirmed.
	pauseTimeout = 2 * time.Second

	// defaultPause is the pause after a 429 that does not say when to retry.
	defaultPause = 5 * time.Second
)

// pauseIfAsked pauses the last limit of a request if its response asks callers to slow down. It returns after the pause has
// begun, so the release that follows does not send the next waiter into the same 429.
func (p *Proxy) pauseIfAsked(resp *http.Response) {
	pause := min(requestedPause(resp, time.Now()), p.config.MaxPause)
	if pause <= 0 { // a pause of 0 would resume the semaphore
		return
	}
	permits := semhttp.Permits(resp.Request.Context())
	if len(permits) == 0 {
		return // the request is exempt
	}

	// Pause the last limit, because a request that has already passed an earlier one would not be stopped by it.
	last := permits[len(permits)-1]
	if !last.Held() {
		return // the request has failed open, so there is no server to tell
	}

	// Other requests benefit from the pause, so it does not depend on whether this one's caller is still there.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(resp.Request.Context()), pauseTimeout)
	defer cancel()
	var err error
	if p.config.PauseGroup {
		group := client.DemandOf(exchangeOf(resp.Request).options...).Group
		_, err = p.config.Client.PauseGroup(ctx, last.Name(), group, pause)
	} else {
		_, err = p.config.Client.Pause(ctx, last.Name(), pause)
	}
	if err != nil {
		p.warnings.Warn("cannot pause as the upstream asks", "semaphore", last.Name(), "error", err)
		return
	}

	p.metrics.pauses.Inc()
	p.warnings.Log(slog.LevelInfo, "paused as the upstream asks", "", "status", resp.StatusCode, "duration", pause)
}

// requestedPause returns for how long a response asks callers to stop. The result is not positive if it does not ask that.
func requestedPause(resp *http.Response, now time.Time) time.Duration {
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		if delay, ok := retryAfter(resp.Header, now); ok {
			return delay
		}
		return defaultPause
	case http.StatusForbidden, http.StatusServiceUnavailable:
		// Some APIs, such as GitHub's, report a limit this way. Without the header, these statuses have other causes.
		delay, _ := retryAfter(resp.Header, now)
		return delay
	default:
		return 0
	}
}

// retryAfter returns the delay in a Retry-After header (RFC 9110, section 10.2.3), and whether there is a valid one.
func retryAfter(header http.Header, now time.Time) (time.Duration, bool) {
	value := header.Get("Retry-After")

	// The RFC allows only whole seconds, but some providers send a fraction.
	seconds, err := strconv.ParseFloat(value, 64)
	if err == nil && seconds >= 0 {
		seconds = min(seconds, semaphore.MaxDuration.Seconds()) // or the conversion could overflow
		return time.Duration(seconds * float64(time.Second)), true
	}

	until, err := http.ParseTime(value)
	if err != nil {
		return 0, false
	}
	// The date is by the upstream's clock, which may differ from ours.
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		now = date
	}
	return until.Sub(now), true
}
