package socket

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime"
)

const (
	// handshakeRecord is the first byte that a TLS client sends.
	handshakeRecord = 0x16
	// maxHandshakeBytes limits what a client may send during the handshake. A certificate chain takes a few KiB.
	maxHandshakeBytes = 32 << 10
)

// ErrPlaintext is the error of Handshake for a client that does not use TLS. The connection then continues without
// TLS, from its first byte, so that the port can tell the client in its own protocol.
var ErrPlaintext = errors.New("client does not use TLS")

var errHandshakeTooLarge = errors.New("handshake is too large")

// TLS is what the connections of one TLS port share. It is safe for concurrent use.
type TLS struct {
	config    func() *tls.Config
	computing chan struct{} // has one element for each handshake that uses a CPU
}

// NewTLS returns a port that calls config for each connection, so that certificates can be renewed while it runs.
func NewTLS(config func() *tls.Config) *TLS {
	return &TLS{config: config, computing: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// UsesTLS reports whether the connection is encrypted.
func (c *Conn) UsesTLS() bool { return c.tls != nil }

func (c *Conn) startTLS(port *TLS) {
	config := port.config()
	c.hasClientCert = config.ClientAuth == tls.RequireAndVerifyClientCert
	c.tls = &tlsLayer{Conn: c.rawConn, owner: c, port: port}
	c.stream = tls.Server(c.tls, config)
}

// Handshake completes the TLS handshake, if there is one left to make. It ends with ctx, and at the deadlines of the
// connection. The error is io.EOF if the client has closed the connection without a word, as a TCP health check does.
func (c *Conn) Handshake(ctx context.Context) error {
	layer := c.tls
	if layer == nil || layer.established {
		return nil
	}

	// Use a temporary goroutine. A handshake grows the stack a lot, and the caller's goroutine would keep that memory.
	done := make(chan error)
	go func() { done <- c.stream.(*tls.Conn).HandshakeContext(ctx) }()
	err := <-done
	layer.stopComputing()

	if errors.Is(err, ErrPlaintext) {
		c.tls = nil
		c.hasClientCert = false
		c.stream = rewound{io.MultiReader(bytes.NewReader(layer.plaintext), c.rawConn), c.rawConn}
	}
	layer.established = err == nil
	return err
}

// tlsLayer lies between crypto/tls and the socket. During the handshake, it enforces the limits and detects clients that
// do not use TLS. Afterwards, it lets ReadNow read without blocking.
type tlsLayer struct {
	net.Conn // the socket
	owner    *Conn
	port     *TLS

	established bool // the handshake has succeeded
	nonblocking bool // ReadNow is running

	// These fields describe the handshake.
	received  int    // bytes
	answered  bool   // the server has written something
	plaintext []byte // the first bytes from a client that does not use TLS
	computing bool   // it has an element in port.computing. Invariant: false while the socket is read or written.
}

func (l *tlsLayer) Read(b []byte) (n int, err error) {
	switch {
	case !l.established:
		return l.readHandshake(b)
	case l.nonblocking:
		n, err = l.owner.sys.readNow(b)
	default:
		n, err = l.Conn.Read(b)
	}

	// crypto/tls may write during a read, to answer a key update. That would fail if the deadline of an earlier write
	// had expired.
	if n > 0 {
		l.owner.extendWriteDeadline()
	}
	return n, err
}

func (l *tlsLayer) readHandshake(b []byte) (int, error) {
	l.stopComputing()
	if l.received == maxHandshakeBytes {
		return 0, errHandshakeTooLarge
	}

	room := min(len(b), maxHandshakeBytes-l.received)
	n, err := l.Conn.Read(b[:room])
	if n == 0 {
		return 0, err
	}
	if l.received == 0 && b[0] != handshakeRecord {
		l.plaintext = bytes.Clone(b[:n])
		return 0, ErrPlaintext
	}
	l.received += n

	l.port.computing <- struct{}{}
	l.computing = true

	// The client may have given up or been evicted while it waited for a CPU. Do not sign anything for it then.
	if !l.answered && l.owner.PeerClosed() {
		return 0, io.EOF
	}
	return n, err
}

func (l *tlsLayer) Write(b []byte) (int, error) {
	if !l.established {
		l.stopComputing()
		l.answered = true
	}
	return l.Conn.Write(b)
}

// stopComputing lets another handshake have the CPU.
func (l *tlsLayer) stopComputing() {
	if l.computing {
		l.computing = false
		<-l.port.computing
	}
}

// rewound is a connection whose first bytes can be read again.
type rewound struct {
	io.Reader
	io.WriteCloser
}
