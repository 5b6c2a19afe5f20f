package semservertest

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/server"
)

// shutdownTimeout limits how long a server waits for its connections to close.
const shutdownTimeout = 10 * time.Second

// Option changes the default configuration of a server.
type Option = func(*server.Config)

// Start starts an empty server on a free loopback port and returns its host:port. The server stops when the
// test ends.
func Start(t testing.TB, options ...Option) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("semservertest: %v", err)
	}
	NewBackend(t, configure(options).Limits).Serve(t, l, options...)
	return l.Addr().String()
}

// Serve starts a server for b on l. The server shuts down and closes l when stop is called or the test ends.
// Options cannot change the limits of b.
func (b *Backend) Serve(t testing.TB, l net.Listener, options ...Option) (stop func()) {
	cfg := configure(options)
	cfg.Limits = b.limits
	s := server.New(b, cfg)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	stop = sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		_ = s.Shutdown(ctx) // after the timeout, it closes the remaining connections
		if err := <-served; err != nil {
			t.Errorf("semservertest: serve: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func configure(options []Option) server.Config {
	cfg := server.DefaultConfig()
	cfg.Logger = slog.New(slog.DiscardHandler)
	for _, option := range options {
		option(&cfg)
	}
	return cfg
}
