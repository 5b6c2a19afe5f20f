package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"

	"github.com/semserver/semserver/internal/budget"
	"github.com/semserver/semserver/internal/tlslimit"
)

// maxHeaderLines limits the lines of a request's header. net/http limits only its bytes, and turns 16 KiB of short lines
// into 300 KiB of memory before any handler runs.
const maxHeaderLines = 200

var errTooManyLines = errors.New("the header has too many lines")

// client identifies the sender of requests, so that limits can be shared fairly. The address tells clients apart if they
// have the same user, as all do on a server without users.
type client struct {
	user    string // empty without a login
	address string // the IP address
}

// listener wraps each connection in a conn.
type listener struct {
	net.Listener
	cfg *Config

	// These are nil without TLS.
	tls        *tls.Config
	handshakes *tlslimit.Limiter
}

func (l listener) Accept() (net.Conn, error) {
	// Let the connections that have work run first. Otherwise a flood would put thousands of new ones ahead of them.
	runtime.Gosched()

	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.tls != nil {
		accepted = tls.Server(l.handshakes.Wrap(accepted), l.tls)
	}
	return newConn(accepted, l.cfg), nil
}

// conn is a client's connection. It enforces maxHeaderLines, and must therefore lie above TLS. That hides TLS from
// net/http, so conn makes the handshake itself, and net/http never switches to HTTP/2.
type conn struct {
	net.Conn // a *tls.Conn, or the socket

	log     *slog.Logger
	address string          // the client's IP address
	account *budget.Account // holds the bytes of the current request or response; only the handler uses it

	// Only Read changes these fields.
	tlsState    *tls.ConnectionState // nil without TLS, and before the handshake
	lines       int                  // complete lines since the last empty one
	lineHasText bool                 // the current line is not empty
}

func newConn(accepted net.Conn, cfg *Config) *conn {
	remote := accepted.RemoteAddr().String()
	address, _, _ := net.SplitHostPort(remote) // empty unless the network is TCP

	c := &conn{Conn: accepted, log: cfg.Logger, address: address}
	c.account = cfg.Buffers.NewAccount(remote, c.abort)
	return c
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
			c.abort() // net/http ignores some read errors, and would continue after the bytes that are dropped here
			return 0, errTooManyLines
		}
	}
	return n, err
}

// handshake completes the TLS handshake, if there is one to make. readHeaderTimeout includes it.
func (c *conn) handshake() error {
	secure, usesTLS := c.Conn.(*tls.Conn)
	if !usesTLS || c.tlsState != nil {
		return nil
	}

	err := secure.Handshake()
	secure.NetConn().(*tlslimit.Conn).EndHandshake()
	if err == nil {
		c.tlsState = new(secure.ConnectionState())
		return nil
	}

	// Only at the debug level, because anyone who can connect could flood the log.
	c.log.Debug("TLS handshake failed", "client", c.RemoteAddr().String(), "error", err)
	notTLS, ok := errors.AsType[tls.RecordHeaderError](err)
	if ok && notTLS.Conn != nil {
		_, _ = io.WriteString(notTLS.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires HTTPS\n") // best effort
	}
	return io.EOF // makes net/http close the connection without a response
}

// CloseWrite lets net/http end a response before it closes a connection with unread input. Otherwise the reset could
// destroy the response.
func (c *conn) CloseWrite() error {
	if closer, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return closer.CloseWrite()
	}
	return nil
}

// abort closes the socket. Unlike Close, it sends no TLS alert, so it cannot block. Any goroutine may call it.
func (c *conn) abort() {
	socket := c.Conn
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn()
	}
	socket.Close()
}

// connKey is the context key of a request's connection.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

func connOf(r *http.Request) *conn { return r.Context().Value(connKey{}).(*conn) }

// withTLSState sets Request.TLS, which net/http does only for a *tls.Conn.
func withTLSState(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.TLS = connOf(r).tlsState
		next.ServeHTTP(w, r)
	}
}
