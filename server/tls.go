package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// maxHandshake is how many bytes a client may send until it has gone through the handshake of TLS. A chain of
// certificates takes a few thousand.
const maxHandshake = 32 << 10

// strayPatience is how long a client that speaks without TLS to a port with it is told so, command by command: some
// clients hide what their first commands are answered.
const strayPatience = 5 * time.Second

var (
	errAstray        = semaphore.Errorf(semaphore.CodeInvalid, "this port speaks TLS: connect by TLS, as redis-cli --tls does")
	errNoTLS         = errors.New("the client speaks without TLS")
	errLongHandshake = errors.New("the handshake is too long")
	errNothingYet    = error(nothingYet{})
)

// nothingYet is why a read ends that takes only what is there. For TLS it is a timeout, after which reading goes on
// where it stopped.
type nothingYet struct{}

func (nothingYet) Error() string   { return "nothing to read yet" }
func (nothingYet) Timeout() bool   { return true }
func (nothingYet) Temporary() bool { return true }

// tap lies between TLS and its socket. It belongs to whoever reads.
type tap struct {
	net.Conn
	socket *socket
	left   int    // bytes that may still be read; -1: any number
	glance bool   // reads take what is there, and do not wait
	heard  func() // called after the handshake when something has been read, before TLS looks at it
	plain  []byte // the first words of a client that speaks without TLS
}

// NetConn returns the socket.
func (t *tap) NetConn() net.Conn { return t.Conn }

// Read implements io.Reader.
func (t *tap) Read(b []byte) (int, error) {
	if t.left < 0 {
		return t.hear(b)
	}
	if t.left == 0 {
		return 0, errLongHandshake
	}
	n, err := t.Conn.Read(b[:min(len(b), t.left)])
	if t.left == maxHandshake && n > 0 && !isTLS(b[0]) {
		t.plain = bytes.Clone(b[:n])
		return 0, errNoTLS
	}
	t.left -= n
	return n, err
}

func (t *tap) hear(b []byte) (n int, err error) {
	if t.glance {
		n, err = t.socket.readNow(b)
	} else {
		n, err = t.Conn.Read(b)
	}
	if n > 0 {
		t.heard()
	}
	return n, err
}

// encrypt puts TLS between a connection and its socket.
func (c *conn) encrypt(cfg *tls.Config) {
	// TLS answers a client that changes its keys while it reads, and is broken for good once a write was too late.
	c.tap = &tap{Conn: c.net, socket: c.socket, left: maxHandshake, heard: c.renewWriteDeadline}
	c.net = tls.Server(c.tap, cfg)
	c.certified = cfg.ClientAuth == tls.RequireAndVerifyClientCert
}

// shakeHands goes through the handshake of TLS, if there is one, and says whether the client is to be served.
func (c *conn) shakeHands() bool {
	over, ok := c.net.(*tls.Conn)
	if !ok {
		return true
	}
	var by time.Time
	if patience := c.server.cfg.HandshakeTimeout; patience > 0 {
		by = c.born.Add(patience)
	}
	c.net.SetWriteDeadline(by)
	c.setReadDeadline(by)
	if c.server.stopping() { // as in readUntil
		return false
	}
	// A handshake needs a deep stack, which a goroutine keeps that has had one: this one will live for long.
	done := make(chan error, 1)
	go func() { done <- over.Handshake() }()
	err := <-done
	c.net.SetWriteDeadline(time.Time{})
	if err != nil {
		return c.misunderstood(err)
	}
	c.tap.left = -1
	if !c.server.shields(c) {
		return true
	}
	c.server.metrics.turnedAway.Inc()
	c.refuse(errProtected)
	if c.flush() == nil {
		c.linger()
	}
	return false
}

// misunderstood says why a handshake has failed. Whoever speaks without TLS goes on, to be told so.
func (c *conn) misunderstood(why error) (goesOn bool) {
	if c.server.stopping() {
		return false
	}
	if !errors.Is(why, io.EOF) { // else somebody has looked whether the port is open
		c.server.metrics.handshakes.Inc()
	}
	c.server.cfg.Logger.Debug("TLS handshake failed", "client", c.remote, "error", why)
	if !errors.Is(why, errNoTLS) {
		return false
	}
	c.in.buf = append(c.in.pool.get(), c.tap.plain...)
	c.in.anon, c.astray = true, true
	c.net, c.tap = beneath(c.net), nil
	return true
}

// overhears reads on, without waiting, and reports whether the client has hung up. Beneath TLS that is the only way to
// see the farewell of a client that closes its sending half. What it has sent before is kept for later; whoever reads
// otherwise must have stopped.
func (c *conn) overhears() bool {
	c.tap.glance = true
	defer func() { c.tap.glance = false }()
	for c.in.ahead() < maxReadAhead {
		n, err := c.in.extend(c.net)
		c.overheard = c.overheard || n > 0
		if errors.Is(err, errNothingYet) {
			return false
		}
		if err != nil {
			c.gone = err
			return true
		}
	}
	return c.socket.hungUp()
}
