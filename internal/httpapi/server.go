package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/httpapi/console"
	"github.com/semserver/semserver/server"
)

const (
	maxHeaderBytes    = 16 << 10
	maxBodyBytes      = 32 << 10 // fits the longest acquire, even with every byte escaped
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 10 * time.Second
	writeTimeout      = 30 * time.Second
	idleTimeout       = 2 * time.Minute
)

// DefaultMaxConns is the value for Config.MaxConns if file descriptors are plentiful.
const DefaultMaxConns = 4096

// Config configures a Server.
type Config struct {
	// Ready returns nil while the backend can execute requests, and otherwise the reason. It is called
	// concurrently and must not block.
	Ready func() error
	// Metrics is served at /metrics.
	Metrics prometheus.Gatherer
	// Logger receives the errors of net/http and of scrapes.
	Logger *slog.Logger
	// MaxConns limits the open connections, and must be positive. Half of them can be long polls.
	MaxConns int
	// Protected defends against DNS rebinding. If a user has no password, an unencrypted request must have localhost or
	// an IP address as its Host.
	Protected bool
	// RequirePassword rejects users without a password. Set it if the Redis protocol is served only on a Unix socket.
	// The operator then relies on the socket's file permissions, which HTTP would bypass.
	RequirePassword bool
	// RequireTLS rejects API requests on unencrypted connections. Probes and metrics are exempt.
	RequireTLS bool
	// RedisMode is reported to clients, so that the console can hide what needs cluster mode.
	RedisMode bool
}

// Server serves the API, the console, probes and metrics. It is safe for concurrent use.
type Server struct {
	cfg         Config
	http        http.Server
	crossOrigin http.CrossOriginProtection

	commands atomic.Pointer[server.Server] // runs the API's commands; nil until Attach
	draining atomic.Bool                   // set by Drain

	conns            *connLimit
	cache            cache
	scrapes          limiter // limits requests for /metrics with a login
	anonymousScrapes limiter // limits requests for /metrics without a login
}

// New returns a server. Probes and metrics work at once, and the API after Attach.
func New(cfg Config) *Server {
	s := &Server{
		cfg:              cfg,
		conns:            newConnLimit(cfg.MaxConns),
		scrapes:          newLimiter(maxConcurrentReads),
		anonymousScrapes: newLimiter(1),
	}
	s.http = http.Server{
		Handler:           s.routes(),
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          log.New(errorLog{cfg.Logger}, "", 0),
		ConnState:         s.conns.track,
		ConnContext:       withConn,
	}
	return s
}

// connKey is the context key of a request's connection.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

func connOf(r *http.Request) net.Conn { return r.Context().Value(connKey{}).(net.Conn) }

// errorLog receives the messages of net/http, and logs them as warnings. Failed TLS handshakes go to the debug level,
// because anyone who can connect could flood the log with them.
type errorLog struct{ *slog.Logger }

func (l errorLog) Write(line []byte) (int, error) {
	message := strings.TrimSpace(string(line))
	if strings.Contains(message, "TLS handshake error") {
		l.Debug(message)
	} else {
		l.Warn(message)
	}
	return len(line), nil
}

// Attach sets the server that runs the API's commands. Shutting down that server ends the long polls.
func (s *Server) Attach(commands *server.Server) { s.commands.Store(commands) }

// ServeTLS is like Serve, but uses TLS. It calls config for each connection. The configuration must not offer
// HTTP/2, because the limits assume one request at a time per connection.
func (s *Server) ServeTLS(l net.Listener, config func() *tls.Config) error {
	return s.Serve(tls.NewListener(l, &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return config(), nil },
	}))
}

// Serve accepts connections on l and closes l when it returns. It returns nil after Shutdown.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve http: %w", err)
}

// Drain makes /readyz fail from now on.
func (s *Server) Drain() { s.draining.Store(true) }

// Shutdown closes the listener, waits for active requests until ctx ends, and closes all connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.conns.closePending() // net/http would wait five seconds for connections that have sent no request

	err := s.http.Shutdown(ctx)
	timedOut := err != nil && errors.Is(err, ctx.Err())
	if timedOut {
		err = s.http.Close()
	}
	if err != nil {
		return fmt.Errorf("shut down http: %w", err)
	}
	return nil
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/v1/", s.apiRoutes())
	mux.HandleFunc("GET /metrics", s.serveMetrics)
	mux.Handle("GET /livez", probe(func() error { return nil }))
	mux.Handle("GET /readyz", probe(s.checkReady))
	console.Register(mux)
	return mux
}

var errDraining = errors.New("the server is stopping")

func (s *Server) checkReady() error {
	if s.draining.Load() {
		return errDraining
	}
	return s.cfg.Ready()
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
