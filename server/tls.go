package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"
)

const (
	// tlsHandshakeByte is the first byte that a TLS client sends. No command starts with it.
	tlsHandshakeByte = 0x16
	// maxHandshakeBytes limits what a client may send during the handshake. A certificate chain takes a few KiB.
	maxHandshakeBytes = 32 << 10
	// plaintextTimeout is how long a plaintext client on a TLS port receives errors before it is disconnected.
	plaintextTimeout = 5 * time.Second
	// maxTLSRejections and rejectionTimeout limit the handshakes with clients that the server has no room for.
	maxTLSRejections = 32
	rejectionTimeout = time.Second
)

var (
	errPlaintext         = errors.New("client does not use TLS")
	errHandshakeTooLarge = errors.New("handshake is too large")
)

// peekConn sits between TLS and the socket. It limits the handshake, and allows nonblocking reads after it.
type peekConn struct {
	net.Conn
	socket      *socket
	onRead      func() // called when data arrives after the handshake
	nonblocking bool

	handshakeDone  bool
	handshakeBytes int
	plaintext      []byte // the first bytes from a client that does not use TLS
}

func (p *peekConn) Read(b []byte) (n int, err error) {
	switch {
	case !p.handshakeDone:
		return p.readHandshake(b)
	case p.nonblocking:
		n, err = p.socket.readNow(b)
	default:
		n, err = p.Conn.Read(b)
	}
	if n > 0 {
		p.onRead()
	}
	return n, err
}

func (p *peekConn) readHandshake(b []byte) (int, error) {
	if p.handshakeBytes == maxHandshakeBytes {
		return 0, errHandshakeTooLarge
	}

	room := min(len(b), maxHandshakeBytes-p.handshakeBytes)
	n, err := p.Conn.Read(b[:room])
	if p.handshakeBytes == 0 && n > 0 && b[0] != tlsHandshakeByte {
		p.plaintext = bytes.Clone(b[:n])
		return 0, errPlaintext
	}
	p.handshakeBytes += n
	return n, err
}

func (c *conn) useTLS(cfg *tls.Config) {
	// TLS answers a key update during a read. An expired write deadline would then break the connection.
	c.peek = &peekConn{Conn: c.raw, socket: c.socket, onRead: c.extendWriteDeadline}
	c.stream = tls.Server(c.peek, cfg)
	c.hasClientCert = cfg.ClientAuth == tls.RequireAndVerifyClientCert
}

// handshake runs the TLS handshake and reports whether the connection can be served.
func (c *conn) handshake() bool {
	var deadline time.Time
	if timeout := c.server.cfg.HandshakeTimeout; timeout > 0 {
		deadline = c.created.Add(timeout)
	}
	c.stream.SetWriteDeadline(deadline)
	c.setReadDeadline(deadline)
	if c.server.shuttingDown() { // after setting the deadline, as in readOrWake
		return false
	}

	// The handshake needs a large stack, which this long-lived goroutine would keep.
	done := make(chan error)
	go func() { done <- c.stream.(*tls.Conn).Handshake() }()
	err := <-done
	c.stream.SetWriteDeadline(time.Time{})
	if err != nil {
		c.handshakeFailed(err)
		return false
	}
	c.peek.handshakeDone = true

	if c.violatesProtectedMode(c.users) {
		c.server.metrics.rejected.Inc()
		c.writeError(errProtected)
		c.flush()
		c.closing = true
		return false
	}
	return true
}

func (c *conn) handshakeFailed(err error) {
	if c.server.shuttingDown() {
		return
	}
	if !errors.Is(err, io.EOF) { // a TCP health check is not a failure
		c.server.metrics.failedHandshakes.Inc()
	}
	c.server.cfg.Logger.Debug("TLS handshake failed", "client", c.remoteAddr, "error", err)
	if errors.Is(err, errPlaintext) {
		c.rejectPlaintext()
	}
}

// rejectTLS tells a client why its connection is rejected, which takes a handshake. Otherwise a full server would
// look like one that is down, and the client might start its work without a permit. rejectTLS does not block.
// During a flood, it only closes the connection.
func (s *Server) rejectTLS(c *conn, reason error) {
	select {
	case s.tlsRejections <- struct{}{}:
	default:
		c.abort()
		return
	}
	if !s.addTask() {
		<-s.tlsRejections
		c.abort()
		return
	}

	go func() {
		defer s.wg.Done()
		defer func() { <-s.tlsRejections }()
		defer c.abort()

		c.stream.SetDeadline(time.Now().Add(rejectionTimeout))
		if _, err := io.WriteString(c.stream, "-"+reason.Error()+"\r\n"); err == nil { // the write starts with the handshake
			c.closing = true
			c.close()
		}
	}()
}

// rejectPlaintext answers every command with errTLSRequired. One error would not be enough, because some client
// libraries ignore the replies to their first commands.
func (c *conn) rejectPlaintext() {
	// Continue as a plain connection, with the bytes that the handshake has consumed.
	c.in.buf = c.peek.plaintext
	c.in.unauthenticated = true
	c.stream = c.raw
	c.peek = nil

	for !c.closing && c.writeErr == nil {
		args, parseErr := c.in.readCommand()
		if args == nil && parseErr == nil {
			if err := c.readUntil(c.created.Add(plaintextTimeout)); err != nil {
				return
			}
			continue
		}

		c.writeError(errTLSRequired)
		c.flush()
		c.closing = parseErr != nil
	}
}
