package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// These limits suit probes and scrapers, which send few and small requests.
const (
	maxHeaderBytes    = 8 << 10
	maxScrapes        = 4 // concurrent; further scrapes get 503
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 10 * time.Second
	writeTimeout      = 30 * time.Second
)

// MaxConns is the maximum number of open connections. Each connection serves one request.
const MaxConns = 256

// Server serves probes and metrics. It is safe for concurrent use.
type Server struct {
	ready    func() error
	draining atomic.Bool
	conns    connLimit
	http     http.Server
}

// New returns a server. ready returns nil while the backend can execute requests, and otherwise the reason. It is
// called concurrently and must not block.
func New(ready func() error, metrics prometheus.Gatherer, log *slog.Logger) *Server {
	s := &Server{ready: ready, conns: connLimit{limit: MaxConns, open: make(map[net.Conn]struct{})}}
	errorLog := slog.NewLogLogger(log.Handler(), slog.LevelWarn)
	s.http = http.Server{
		Handler: s.routes(promhttp.HandlerFor(metrics, promhttp.HandlerOpts{
			ErrorLog:            errorLog,
			ErrorHandling:       promhttp.ContinueOnError,
			MaxRequestsInFlight: maxScrapes,
			Timeout:             writeTimeout - time.Second,
		})),
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          errorLog,
		ConnState:         s.conns.track,
	}
	s.http.SetKeepAlivesEnabled(false)
	return s
}

// Serve accepts connections on l and closes l when it returns. It returns nil after Shutdown.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return nil
}

// Drain makes /readyz fail from now on.
func (s *Server) Drain() { s.draining.Store(true) }

// Shutdown closes the listener, waits for active requests until ctx ends, and closes all connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.conns.closePending() // net/http would wait five seconds for them
	err := s.http.Shutdown(ctx)
	if err != nil && errors.Is(err, ctx.Err()) {
		err = s.http.Close()
	}
	if err != nil {
		return fmt.Errorf("shut down http: %w", err)
	}
	return nil
}

func (s *Server) routes(metrics http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	mux.Handle("GET /livez", probe(func() error { return nil }))
	mux.Handle("GET /readyz", probe(s.checkReady))
	return mux
}

var errDraining = errors.New("the server is stopping")

func (s *Server) checkReady() error {
	if s.draining.Load() {
		return errDraining
	}
	return s.ready()
}

// probe returns a handler that responds with 200 if check succeeds, and otherwise with 503 and the error.
func probe(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if err := check(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n") // fails only if the client is gone
	}
}
