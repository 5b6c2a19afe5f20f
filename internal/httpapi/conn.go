package httpapi

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/socket"
)

// maxHeaderLines limits the lines of a request's header. net/http limits only its bytes, and turns 16 KiB of short lines
// into 300 KiB of memory before any handler runs.
const maxHeaderLines = 200

// maxUnsentBytes limits a connection's unsent data in the kernel's socket buffer, which Config.Buffers does not count.
// Even a client without a login can request the console's script many times, and never read the responses.
const maxUnsentBytes = 16 << 10

var errTooManyLines = errors.New("the header has too many lines")

// listener wraps each connection in a conn.
type listener struct {
	net.Listener
	server *Server
	tls    *socket.TLS // nil without TLS
}

func (l listener) Accept() (net.Conn, error) {
	// Let the connections that have work run first. Otherwise a flood would put thousands of new ones ahead of them.
	runtime.Gosched()

	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.server.newConn(socket.New(accepted, l.tls)), nil
}

// conn is a client's connection. It enforces maxHeaderLines, and must therefore lie above TLS. That hides TLS from
// net/http, so conn makes the handshake itself, and net/http never switches to HTTP/2.
type conn struct {
	*socket.Conn

	log     *slog.Logger
	account *bufferlimit.Account // holds the bytes of the current request or response; only the handler uses it
	slot    *limit.Slot          // never nil; see newConns
	user    string               // of the last request with a login

	keepAtShutdown func() bool // cancels the abort at shutdown; call it once there is a request

	// Only Read changes these fields.
	lines       int  // complete lines since the last empty one
	lineHasText bool // the current line is not empty
}

func (s *Server) newConn(sock *socket.Conn) *conn {
	sock.LimitUnsent(maxUnsentBytes)

	return &conn{
		Conn:    sock,
		log:     s.cfg.Logger,
		slot:    s.conns.Add(sock.IP(), sock.Abort),
		account: s.cfg.Buffers.NewAccount(sock.RemoteAddr().String(), sock.Abort),

		// At shutdown, net/http would wait five seconds for a connection that has sent no request.
		keepAtShutdown: context.AfterFunc(s.running, sock.Abort),
	}
}

// trackConn is an http.Server.ConnState hook.
func trackConn(accepted net.Conn, state http.ConnState) {
	c := accepted.(*conn)
	if state == http.StateNew {
		return
	}
	c.keepAtShutdown()

	switch state {
	case http.StateClosed:
		c.slot.Remove()
	case http.StateActive:
		c.slot.Use(c.user)
	}
}

// Read fails if the client sends more than maxHeaderLines lines without an empty one, which is what ends a header. It
// need not know where a header starts, because no valid body has that many lines either.
func (c *conn) Read(p []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}

	n, err := c.Conn.Read(p)
	for _, b := range p[:n] {
		switch {
		case b == '\n' && c.lineHasText:
			c.lines++
			c.lineHasText = false
		case b == '\n':
			c.lines = 0
		case b != '\r':
			c.lineHasText = true
		}
		if c.lines > maxHeaderLines {
			c.Abort() // net/http ignores some read errors, and would continue after the bytes that are dropped here
			return 0, errTooManyLines
		}
	}
	return n, err
}

// handshake completes the TLS handshake, if there is one to make. readHeaderTimeout includes it.
func (c *conn) handshake() error {
	err := c.Handshake(context.Background())
	if err == nil {
		return nil
	}

	// Only at the debug level, because anyone who can connect could flood the log.
	c.log.Debug("TLS handshake failed", "client", c.RemoteAddr().String(), "error", err)
	if errors.Is(err, socket.ErrPlaintext) {
		_, _ = io.WriteString(c, "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires HTTPS\n") // best effort
	}

	c.Abort()     // no later read may succeed
	return io.EOF // makes net/http close the connection without a response
}

// Gone implements [session.Client].
func (c *conn) Gone() bool { return c.PeerClosed() }

// Wake implements [session.Client]. It does nothing, because a runner does not sleep in a read.
func (c *conn) Wake() {}

// connKey is the context key of a request's connection.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

func connOf(r *http.Request) *conn { return r.Context().Value(connKey{}).(*conn) }
