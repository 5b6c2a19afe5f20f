package server

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// Backoff after Accept fails, for example because the process is out of file descriptors.
const (
	minAcceptBackoff = 5 * time.Millisecond
	maxAcceptBackoff = time.Second
)

// Server serves a backend over the Redis protocol. It is safe for concurrent use.
type Server struct {
	cfg        Config
	commands   *command.Table
	sessions   *session.Service
	users      *session.Users // those of sessions
	streams    stream.Port
	metrics    connMetrics
	warnings   *loglimit.Limiter
	started    time.Time
	runID      string
	lastConnID atomic.Uint64
	backupTime time.Duration // maxBackupTime, except in tests

	// These share the server among its clients.
	buffers       *bufferlimit.Limiter // that of sessions
	slots         *limit.Conns
	listings      *limit.Gate // counts rows; see maxRowsInProgress
	backups       *limit.Gate // see maxBackups
	tlsRejections *limit.Gate // see maxTLSRejections

	// Invariant: nothing is added to wg once running has ended. mu is held both to add to wg and to call stop.
	running context.Context // ends when Shutdown begins
	stop    context.CancelFunc
	wg      sync.WaitGroup // counts listeners, connections and rejections

	mu    sync.Mutex // also guards conns
	conns map[uint64]*conn
}

// New returns a server for backend. The configuration must pass [Config.Validate].
func New(backend semaphore.Backend, cfg Config) *Server {
	commands := newCommandTable()
	sessions := session.NewService(backend, commands, cfg.Config)

	s := &Server{
		cfg:           cfg,
		commands:      commands,
		sessions:      sessions,
		users:         sessions.Users(),
		streams:       stream.Port{RequestTimeout: cfg.HandshakeTimeout},
		warnings:      loglimit.New(cfg.Logger, loglimit.Interval),
		started:       time.Now(),
		runID:         rand.Text(),
		backupTime:    maxBackupTime,
		buffers:       sessions.Buffers(),
		listings:      limit.NewGate(maxRowsInProgress),
		backups:       limit.NewGate(maxBackups),
		tlsRejections: limit.NewGate(maxTLSRejections),
		conns:         map[uint64]*conn{},
	}
	s.running, s.stop = context.WithCancel(context.Background())
	s.metrics.register(cfg.Registerer)
	s.slots = limit.NewConns(limit.ConnsConfig{
		Max:       cfg.MaxClients,
		MaxPinned: cfg.MaxClients,
		Grace:     evictAfter,
		OnEvict:   func() { s.metrics.rejected.Add(1) },
	})
	return s
}

// Sessions returns the service on which the server runs its clients' requests, for use by the HTTP port. Shutdown stops it.
func (s *Server) Sessions() *session.Service { return s.sessions }

// Serve accepts connections on l, and closes l when it returns. It returns nil after Shutdown, and an error if
// l is closed before that.
func (s *Server) Serve(l net.Listener) error { return s.serve(l, nil) }

// ServeTLS is like Serve, but uses TLS. It calls config for each connection, so certificates can be renewed
// while the server runs. A required client certificate satisfies [Config.Protected].
func (s *Server) ServeTLS(l net.Listener, config func() *tls.Config) error {
	return s.serve(l, socket.NewTLS(config))
}

// serve accepts the connections of one listener. port is nil without TLS.
func (s *Server) serve(l net.Listener, port *socket.TLS) error {
	if !s.addTask() {
		l.Close()
		return nil
	}
	defer s.wg.Done()

	// A second call waits for the first, so the port is free when Shutdown returns.
	closeListener := sync.OnceFunc(func() { l.Close() })
	defer closeListener()
	stop := context.AfterFunc(s.running, closeListener)
	defer stop()

	for {
		raw, err := s.acceptWithRetry(l)
		if err != nil {
			if s.shuttingDown() {
				return nil
			}
			return err
		}

		c := s.admit(socket.New(raw, port))
		if c != nil {
			go c.serve()
		}
	}
}

// acceptWithRetry returns the next connection. It fails only if l is closed or the server is shutting down.
func (s *Server) acceptWithRetry(l net.Listener) (net.Conn, error) {
	backoff := minAcceptBackoff
	for {
		raw, err := l.Accept()
		if err == nil {
			return raw, nil
		}
		if s.shuttingDown() || errors.Is(err, net.ErrClosed) {
			return nil, err
		}

		s.warnings.Warn("accept failed", "address", l.Addr().String(), "error", err, "retry_in", backoff)
		wakeup.Sleep(s.running, backoff, nil)
		backoff = min(2*backoff, maxAcceptBackoff)
	}
}

// ServeConn serves a single connection and returns when it is closed.
func (s *Server) ServeConn(raw net.Conn) {
	c := s.admit(socket.New(raw, nil))
	if c != nil {
		c.serve()
	}
}

// admit registers a connection. If the server cannot take it, admit sends the reason to the client, closes the
// connection and returns nil.
func (s *Server) admit(sock *socket.Conn) *conn {
	c := s.newConn(sock)
	err := s.register(c)
	if err == nil {
		sock.SetWriteTimeout(s.cfg.WriteTimeout)
		return c
	}

	s.metrics.rejected.Add(1)
	if sock.UsesTLS() {
		s.rejectTLS(c, err)
		return nil
	}
	sock.SetWriteDeadline(time.Now().Add(socket.LingerTime))
	_, _ = io.WriteString(sock, "-"+err.Error()+"\r\n") // best effort
	sock.Abort()
	return nil
}

// Shutdown stops the server gracefully. It closes the listeners, answers waiters with SHUTDOWN, and closes each
// connection after executing the commands that it has received. If ctx ends first, Shutdown closes the remaining
// connections and returns the cause. In both cases it waits for the server's goroutines.
func (s *Server) Shutdown(ctx context.Context) error {
	s.sessions.Stop()

	s.mu.Lock()
	s.stop() // closes the listeners
	s.mu.Unlock()

	// Interrupt the reads. Each connection then notices the shutdown, and closes itself.
	for _, c := range s.allConns() {
		c.stream.Wake()
	}

	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		s.sessions.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}

	for _, c := range s.allConns() {
		c.socket.Abort()
	}
	<-done
	return context.Cause(ctx)
}

func (s *Server) shuttingDown() bool { return s.running.Err() != nil }
