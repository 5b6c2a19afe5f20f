package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"time"

	"github.com/semserver/semserver/internal/tlslimit"
)

const (
	// tlsHandshakeByte is the first byte that a TLS client sends. No command starts with it.
	tlsHandshakeByte = 0x16
	// maxHandshakeBytes limits what a client may send during the handshake. A certificate chain takes a few KiB.
	maxHandshakeBytes = 32 << 10
	// plaintextTimeout is how long a plaintext client on a TLS port receives errors before it is disconnected.
	plaintextTimeout = 5 * time.Second
	// maxTLSRejections limits the number of concurrent handshakes with rejected clients, and rejectionTimeout limits
	// the duration of each. See rejectTLS.
	maxTLSRejections = 32
	rejectionTimeout = time.Second
)

var (
	errPlaintext         = errors.New("client does not use TLS")
	errHandshakeTooLarge = errors.New("handshake is too large")
)

// peekConn sits between TLS and the socket. During the handshake, it limits the input and detects clients that do
// not use TLS. After the handshake, it lets peekTLS and readAvailable read without blocking.
type peekConn struct {
	*tlslimit.Conn
	socket      *socket
	onRead      func() // called when data arrives after the handshake
	nonblocking bool   // set while peekTLS or readAvailable runs

	handshakeDone  bool
	handshakeBytes int
	plaintext      []byte // the first bytes from a client that does not use TLS
	answered       bool   // the server has written something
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

	// The client may have given up or been evicted while it waited for the limiter. Do not sign anything for it then.
	if n > 0 && !p.answered && p.socket.peerClosed() {
		return 0, io.EOF
	}
	return n, err
}

func (p *peekConn) Write(b []byte) (int, error) {
	p.answered = true
	return p.Conn.Write(b)
}

// usesTLS reports whether stream is a TLS connection.
func (c *conn) usesTLS() bool { return c.peek != nil }

// wrapInTLS puts TLS on top of the socket. The handshake runs later, on the connection's goroutine.
func (c *conn) wrapInTLS(cfg *tls.Config) {
	// crypto/tls may write during a read, to answer a key update. That write would fail if the deadline of an
	// earlier write had expired, so extend the write deadline whenever data arrives.
	c.peek = &peekConn{Conn: c.server.handshakes.Wrap(c.raw), socket: c.socket, onRead: c.extendWriteDeadline}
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

	// Shutdown interrupts reads with a deadline in the past, which the line above may have overwritten. So check for
	// a shutdown only now.
	if c.server.shuttingDown() {
		return false
	}

	// Run the handshake on a temporary goroutine. It grows the stack a lot, and the connection's goroutine would
	// keep that memory.
	done := make(chan error)
	go func() { done <- c.stream.(*tls.Conn).Handshake() }()
	err := <-done
	c.peek.EndHandshake()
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

// rejectTLS completes a handshake in the background, sends the reason for the rejection, and closes the connection.
// If it only closed the connection, a full server would look like one that is down, and the client might start its
// work without a permit. If maxTLSRejections handshakes are already running, the client gets no reason.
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
		defer c.peek.EndHandshake()

		c.stream.SetDeadline(time.Now().Add(rejectionTimeout))
		if _, err := io.WriteString(c.stream, "-"+reason.Error()+"\r\n"); err == nil { // the write starts with the handshake
			c.closing = true // makes close drain the input, so that a TCP reset does not discard the reason
			c.close()
		}
	}()
}

// rejectPlaintext answers every command with errTLSRequired. One error would not be enough, because some client
// libraries ignore the replies to their first commands.
func (c *conn) rejectPlaintext() {
	// Continue without TLS. The input starts with the bytes that the handshake has already read.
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
