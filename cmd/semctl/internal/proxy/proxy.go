package proxy

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/internal/loglimit"
)

// errShutdown is the cause of requests that end because the proxy stops.
var errShutdown = errors.New("the proxy is shutting down")

// Config configures a Proxy.
type Config struct {
	Client *client.Client
	Logger *slog.Logger

	Upstream   *url.URL       // its path is put in front of each request's path
	UpstreamCA *x509.CertPool // nil for the system's CAs

	Limits    []semhttp.Limit // for every request, in this order
	Headers   Headers         // add to the options of each limit
	Exempt    []string        // paths that need no permit
	FailsOpen bool            // the limits have client.FailOpen, so the proxy stays ready during an outage

	// These are passed to the semhttp.Limiter.
	Wait       time.Duration
	MaxPause   time.Duration
	PauseGroup bool

	CallerTimeout time.Duration // how long a caller may stall while it sends or receives; positive
	DrainTimeout  time.Duration // how long requests may go on after a signal
}

// Proxy forwards HTTP requests under a limit. Use it for one call of Serve.
type Proxy struct {
	config   Config
	warnings *loglimit.Limiter // for every message that a caller can cause
	metrics  *metrics

	limiter  *semhttp.Limiter
	limited  http.Handler // waits for the permits, and then calls admit
	upstream *httputil.ReverseProxy

	inFlight atomic.Int64 // running handlers; unlike http.Server, this includes those of WebSockets
	draining atomic.Bool

	waitsAllowed context.Context // ends when a drain rejects the waiting requests
	rejectWaits  context.CancelFunc
}

// New returns a proxy that is ready for Serve.
func New(config Config) *Proxy {
	p := &Proxy{config: config, warnings: loglimit.New(config.Logger, loglimit.Interval), metrics: newMetrics()}
	p.waitsAllowed, p.rejectWaits = context.WithCancel(context.Background())
	p.limiter = &semhttp.Limiter{
		Client:       config.Client,
		Limits:       p.limits,
		Wait:         config.Wait,
		MaxPause:     config.MaxPause,
		PauseGroup:   config.PauseGroup,
		ErrorHandler: p.reject,
	}
	p.limited = p.limiter.Handler(http.HandlerFunc(p.admit))
	p.upstream = p.newReverseProxy()
	return p
}

// wait is the time that a request spends in its queues. Only the request's handler uses it.
type wait struct {
	start   time.Time
	unwatch func() bool // exempts the request from rejectWaits
	over    bool
}

// waitKey is the context key of a request's *wait.
type waitKey struct{}

func (p *Proxy) serveHTTP(w http.ResponseWriter, r *http.Request) {
	p.inFlight.Add(1)
	defer p.inFlight.Add(-1)

	// Compare the path as it was sent. The upstream may decode or clean it differently, and so reach another endpoint.
	if slices.Contains(p.config.Exempt, r.URL.EscapedPath()) {
		p.metrics.requests.WithLabelValues("exempt").Inc()
		p.forward(w, r)
		return
	}

	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	unwatch := context.AfterFunc(p.waitsAllowed, func() { cancel(errShutdown) })
	ctx = context.WithValue(ctx, waitKey{}, &wait{start: time.Now(), unwatch: unwatch})

	// The Limiter calls admit or reject, and both call endWait.
	p.metrics.waiting.Inc()
	p.limited.ServeHTTP(w, r.WithContext(ctx))
}

// endWait records how the wait of a request has ended. Only the first call for a request has an effect.
func (p *Proxy) endWait(r *http.Request, result string) {
	wait := r.Context().Value(waitKey{}).(*wait)
	if wait.over {
		return
	}
	wait.over = true
	wait.unwatch()

	p.metrics.waiting.Dec()
	p.metrics.waitSeconds.Observe(time.Since(wait.start).Seconds())
	p.metrics.requests.WithLabelValues(result).Inc()
}

// limits returns the limits of a request.
func (p *Proxy) limits(r *http.Request) ([]semhttp.Limit, error) {
	options, err := p.config.Headers.options(r)
	if err != nil {
		return nil, err
	}

	// Later options win, so the headers override the defaults of the flags. The label is itself only a default.
	limits := slices.Clone(p.config.Limits)
	label := []client.Option{client.Label(labelOf(r))}
	for i, limit := range limits {
		limits[i].Options = slices.Concat(label, limit.Options, options)
	}
	return limits, nil
}

// admit forwards a request that has its permits.
func (p *Proxy) admit(w http.ResponseWriter, r *http.Request) {
	unguarded := slices.ContainsFunc(semhttp.Permits(r.Context()), func(permit *client.Permit) bool { return !permit.Held() })
	if unguarded {
		p.endWait(r, "failed_open")
	} else {
		p.endWait(r, "granted")
	}

	// Use defer, because ReverseProxy panics to abort a response.
	p.metrics.active.Inc()
	defer func() {
		p.metrics.active.Dec()
		if lost := lossOf(r); lost != nil {
			p.metrics.lost.Inc()
			p.warnings.Warn("canceled a request that lost its permit", "error", lost)
		}
	}()
	p.forward(w, r)
}

// lossOf returns the error of the permit whose loss has canceled a request, or nil.
func lossOf(r *http.Request) *client.LostError {
	lost, _ := errors.AsType[*client.LostError](context.Cause(r.Context()))
	return lost
}

// reject answers a request that got no permit, or has lost it.
func (p *Proxy) reject(w http.ResponseWriter, r *http.Request, err error) {
	rejection := rejectionFor(err)
	p.endWait(r, strings.ToLower(rejection.Code))

	switch {
	case errors.Is(err, client.ErrNoSemaphore):
		p.warnings.Log(slog.LevelError, "a semaphore does not exist; create it, or add --capacity N", "", "error", err)
	case rejection.Status == http.StatusInternalServerError:
		p.warnings.Log(slog.LevelError, "cannot acquire a permit", "", "error", err)
	case rejection.Code == "UNAVAILABLE", rejection.Code == "OOM":
		p.warnings.Warn("rejecting requests with 503", "error", err)
	}
	rejection.ServeHTTP(w, r)
}

// rejectionFor is semhttp.RejectionFor, and also knows the proxy's own error.
func rejectionFor(err error) semhttp.Rejection {
	if errors.Is(err, errShutdown) {
		return semhttp.Rejection{Status: http.StatusServiceUnavailable, Code: "SHUTDOWN", Message: errShutdown.Error()}
	}
	return semhttp.RejectionFor(err)
}
