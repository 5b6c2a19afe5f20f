package semhttp

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// pauseTimeout is how long a response is held back for its pause to be confirmed.
const pauseTimeout = 2 * time.Second

// ObserveResponse pauses the last limit of a request if its response is a 429 with a Retry-After, for at most l.MaxPause.
// It returns the pause that it has asked for, or 0. The context of resp.Request must have the request's [Permits].
//
// A Transport calls it for every response. Behind a Handler, call it for the responses of your upstream, for example from
// the ModifyResponse of an [net/http/httputil.ReverseProxy]. It returns after the pause has begun. So the release that
// follows does not send the next waiter into the same 429.
func (l *Limiter) ObserveResponse(resp *http.Response) (time.Duration, error) {
	if resp.StatusCode != http.StatusTooManyRequests {
		return 0, nil
	}
	pause := retryAfter(resp.Header, time.Now(), l.MaxPause)
	permits := Permits(resp.Request.Context())
	if pause <= 0 || len(permits) == 0 { // a pause of 0 would resume the semaphore
		return 0, nil
	}

	// Pause the last limit, because a request that has already passed an earlier one would not be stopped by it.
	last := permits[len(permits)-1]
	if !last.Held() {
		return 0, nil // the request has failed open, so there is no server to tell
	}

	// Other requests benefit from the pause, so it does not depend on whether this one's caller is still there.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(resp.Request.Context()), pauseTimeout)
	defer cancel()
	var err error
	if l.PauseGroup {
		_, err = l.Client.PauseGroup(ctx, last.Name(), last.Group(), pause)
	} else {
		_, err = l.Client.Pause(ctx, last.Name(), pause)
	}
	if err != nil {
		return 0, fmt.Errorf("pause %q: %w", last.Name(), err)
	}
	return pause, nil
}

// retryAfter returns the delay in a Retry-After header (RFC 9110, section 10.2.3), but at most limit. The result is not
// positive if the header is missing, invalid or in the past.
func retryAfter(header http.Header, now time.Time, limit time.Duration) time.Duration {
	value := header.Get("Retry-After")

	// The RFC allows only whole seconds, but some providers send a fraction.
	seconds, err := strconv.ParseFloat(value, 64)
	switch {
	case err == nil && seconds >= limit.Seconds():
		return limit
	case err == nil && seconds > 0:
		return time.Duration(seconds * float64(time.Second))
	}

	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	// The date is by the upstream's clock, which may differ from ours.
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		now = date
	}
	return min(until.Sub(now), limit)
}
