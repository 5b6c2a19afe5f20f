package socket

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	// LingerTime is how long a closing connection tries to deliver its last bytes.
	LingerTime = 200 * time.Millisecond
	// maxLingerBytes is how much input it discards meanwhile.
	maxLingerBytes = 1 << 20
)

// rawConn lets Conn embed the deadlines and addresses of its socket, without exporting a way around TLS.
type rawConn = net.Conn

// Conn is a client's connection. It is a [net.Conn] that carries plain text, also if the client uses TLS.
//
// Any goroutine may call Abort and the methods for deadlines and addresses. The others belong to the
// goroutine that serves the connection. Without a write timeout, one Read may also run beside them, as net/http needs.
type Conn struct {
	// These fields never change.
	rawConn           // as accepted
	sys     *syscalls // on rawConn; nil if that has no file descriptor
	ip      net.IP    // the client's; nil unless the network is TCP

	// These fields change only if Handshake finds that the client does not use TLS.
	stream        io.ReadWriteCloser // rawConn, or TLS on top of it
	tls           *tlsLayer          // nil without TLS
	hasClientCert bool

	writeTimeout  time.Duration // 0 for none
	writeDeadline time.Time     // as extendWriteDeadline has set it
	aborted       atomic.Bool
}

// New takes over an accepted connection. With a port that is not nil, the connection uses TLS, and the caller must
// call Handshake before it reads or writes.
func New(accepted net.Conn, port *TLS) *Conn {
	EnableKeepAlive(accepted)

	c := &Conn{rawConn: accepted, sys: newSyscalls(accepted), stream: accepted}
	if tcp, ok := accepted.RemoteAddr().(*net.TCPAddr); ok {
		c.ip = tcp.IP
	}
	if port != nil {
		c.startTLS(port)
	}
	return c
}

// IP returns the client's IP address, or "" for a Unix socket.
func (c *Conn) IP() string {
	if c.ip == nil {
		return ""
	}
	return c.ip.String()
}

// Address returns the client's host:port, or "unix".
func (c *Conn) Address() string { return formatAddr(c.RemoteAddr()) }

// LocalAddress is like Address, for the server's end.
func (c *Conn) LocalAddress() string { return formatAddr(c.LocalAddr()) }

// formatAddr returns host:port, or "unix" for the unnamed end of a Unix socket.
func formatAddr(a net.Addr) string {
	if a == nil || a.String() == "" || a.String() == "@" {
		return "unix"
	}
	return a.String()
}

// Trusted reports whether the client is local, or cannot complete its handshake without a verified certificate.
func (c *Conn) Trusted() bool {
	local := c.ip == nil || c.ip.IsLoopback()
	return local || c.hasClientCert
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) { return c.stream.Read(b) }

// ReadNow is like Read, but returns [os.ErrDeadlineExceeded] instead of blocking.
func (c *Conn) ReadNow(b []byte) (int, error) {
	if c.tls == nil {
		return c.sys.readNow(b)
	}

	c.tls.nonblocking = true
	defer func() { c.tls.nonblocking = false }()
	return c.stream.Read(b)
}

// PeerClosed reports whether the connection is closed, reset or half-closed, even if it has unread data. It does not
// block. A TLS client can also half-close with a close_notify message, which only a read can see.
func (c *Conn) PeerClosed() bool { return c.aborted.Load() || c.sys.peerClosed() }

// SetWriteTimeout limits each Write from now on, and replaces SetWriteDeadline. Consecutive writes share a deadline,
// so a write may get only 7/8 of this time. Zero means no timeout.
func (c *Conn) SetWriteTimeout(timeout time.Duration) { c.writeTimeout = timeout }

// LimitUnsent makes Write block while the kernel holds about this many unsent bytes. Without a limit, the kernel
// buffers megabytes for a client that does not read. Bytes in flight do not count, so a distant client is not slowed
// down. LimitUnsent has an effect only for TCP on Linux.
func (c *Conn) LimitUnsent(bytes int) { c.sys.limitUnsent(bytes) }

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.extendWriteDeadline()
	return c.stream.Write(b)
}

func (c *Conn) extendWriteDeadline() {
	if c.writeTimeout == 0 {
		return
	}

	deadline := CoarseDeadline(c.writeDeadline, time.Now(), c.writeTimeout)
	if deadline != c.writeDeadline {
		c.writeDeadline = deadline
		c.SetWriteDeadline(deadline)
	}
}

// CoarseDeadline returns a deadline of about now+timeout. If the current deadline still leaves more than 7/8 of
// timeout, it returns that one. The caller then need not set a deadline, which costs as much as parsing a command.
func CoarseDeadline(current, now time.Time, timeout time.Duration) time.Time {
	left := current.Sub(now)
	if timeout-timeout/8 < left && left <= timeout {
		return current
	}
	return now.Add(timeout)
}

// CloseWrite closes the sending side. It returns [errors.ErrUnsupported] if the network cannot do that.
func (c *Conn) CloseWrite() error {
	var layer any = c.rawConn
	if c.tls != nil {
		layer = c.stream
	}
	if closer, ok := layer.(interface{ CloseWrite() error }); ok {
		return closer.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Linger closes the sending side, and discards input until the client closes or LingerTime has passed. Call it before
// Close if the client may still be sending. Closing a socket with unread data sends a TCP reset, and the client can
// then lose what it has not read yet.
func (c *Conn) Linger() {
	if err := c.CloseWrite(); err != nil {
		return
	}

	c.SetReadDeadline(time.Now().Add(LingerTime))
	_, _ = io.CopyN(io.Discard, c.rawConn, maxLingerBytes) // ends with the deadline or the client's close
}

// Close implements net.Conn. With TLS it sends close_notify, which can block for seconds.
func (c *Conn) Close() error { return c.stream.Close() }

// Abort closes the connection without blocking.
func (c *Conn) Abort() {
	c.aborted.Store(true)
	c.rawConn.Close()
}
