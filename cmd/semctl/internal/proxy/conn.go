package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/loglimit"
)

// lingerTimeout is how long a caller may go on sending its body after the response.
const lingerTimeout = 5 * time.Second

// callerListener accepts callerConns, up to a limit.
//
// Without the limit, callers could use up the file descriptors. The proxy could then reach neither its upstream nor
// semserver. It would take that for an outage, and might fail open.
type callerListener struct {
	net.Listener
	timeout  time.Duration
	warnings *loglimit.Limiter

	maxConns int64        // 0 for no limit
	conns    atomic.Int64 // accepted and not yet closed
}

func (l *callerListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.maxConns > 0 && l.conns.Load() >= l.maxConns {
			_ = conn.Close() // nothing was sent on it
			l.warnings.Warn("closing new connections; raise the open file limit with ulimit -n",
				"listen", l.Addr().String(), "connections", l.maxConns)
			continue
		}

		l.conns.Add(1)
		return &callerConn{Conn: conn, listener: l}, nil
	}
}

// callerConn is a connection whose writes fail if the caller stops reading. The timeout is for each write and not for the
// response, because a stream can run for hours.
//
// It has no CloseWrite on purpose. With that method, ReverseProxy keeps an upgraded connection until both sides have closed
// it. One side could then keep the permit after the other has left.
type callerConn struct {
	net.Conn
	listener *callerListener
	closed   sync.Once

	// lingerOnClose is set if the last response was complete before the body of its request.
	lingerOnClose atomic.Bool
}

// callerConnKey is the context key of a request's *callerConn.
type callerConnKey struct{}

func withCallerConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, callerConnKey{}, conn)
}

func callerConnOf(r *http.Request) *callerConn {
	return r.Context().Value(callerConnKey{}).(*callerConn)
}

func (c *callerConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.listener.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *callerConn) Close() error {
	c.closed.Do(func() {
		if c.lingerOnClose.Load() {
			go c.lingerAndClose() // http.Server.Close calls this method, and must not wait
			return
		}
		c.closeNow()
	})
	return nil
}

// lingerAndClose discards what the caller is still sending, like nginx's lingering close. Many clients read the response
// only after they have sent the whole body. If the connection is closed before that, they report a broken pipe instead of
// the status.
func (c *callerConn) lingerAndClose() {
	defer c.closeNow()

	// These calls fail only if the caller is gone, or at the deadline.
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_ = c.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, c.Conn)
}

func (c *callerConn) closeNow() {
	_ = c.Conn.Close() // there is nobody to tell
	c.listener.conns.Add(-1)
}

// setResetOnClose sets whether the caller gets an error instead of an end of file when the connection is closed. That
// holds even if the process is killed.
func (c *callerConn) setResetOnClose(reset bool) {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return
	}
	linger := -1 // the default: send the remaining data in the background
	if reset {
		linger = 0
	}
	_ = tcp.SetLinger(linger) // fails only on a closed connection
}
