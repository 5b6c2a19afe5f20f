package semservertest

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/membackend"
	"github.com/semserver/semserver/server"
)

// shutdownTimeout limits how long a server waits for its connections to close.
const shutdownTimeout = 10 * time.Second

// Option changes a setting of the server. Each option is named after the flag of semserver that does the same.
type Option struct {
	apply func(*server.Config) error
}

// DefaultLease sets the lease of a permit if neither the request nor the semaphore has one.
// The default is 30 seconds.
func DefaultLease(d time.Duration) Option {
	return Option{func(config *server.Config) error {
		config.Limits.DefaultLease = d
		return nil
	}}
}

// ACLFile reads the users and their permissions from a file. By default, every client may run every command.
func ACLFile(path string) Option {
	return Option{func(config *server.Config) error {
		users, err := server.OpenUsers(path)
		config.Users = users
		return err
	}}
}

// Start starts an empty server on a free loopback port, and returns its host:port. The server stops when the
// test ends. If it cannot start, the test fails.
func Start(t testing.TB, options ...Option) (addr string) {
	t.Helper()
	config := server.DefaultConfig()
	config.Logger = slog.New(slog.DiscardHandler)
	for _, option := range options {
		if err := option.apply(&config); err != nil {
			t.Fatalf("semservertest: %v", err)
		}
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("semservertest: %v", err)
	}
	s := server.New(membackend.New(t, config.Limits), config)
	served := make(chan error, 1)
	go func() { served <- s.Serve(listener) }()

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		_ = s.Shutdown(ctx) // after the timeout, it closes the remaining connections
		if err := <-served; err != nil {
			t.Errorf("semservertest: serve: %v", err)
		}
	})
	return listener.Addr().String()
}
