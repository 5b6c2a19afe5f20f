package tlslimit

import (
	"net"
	"runtime"
)

// Limiter lets handshakes use half of the CPUs. It is safe for concurrent use.
type Limiter struct {
	running chan struct{} // has one element for each handshake that computes
}

// New returns a limiter for one listener or server.
func New() *Limiter {
	return &Limiter{running: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// Limit returns how many handshakes can compute at once.
func (l *Limiter) Limit() int { return cap(l.running) }

// Wrap returns the connection on which to run TLS. The caller must call EndHandshake on it.
func (l *Limiter) Wrap(socket net.Conn) *Conn { return &Conn{Conn: socket, limiter: l} }

// Conn is a socket below TLS. Until EndHandshake, only one goroutine may read or write.
type Conn struct {
	net.Conn
	limiter *Limiter

	// Invariant: computing is false while the socket is being read or written, and after the handshake.
	computing bool
	ended     bool // EndHandshake has been called
}

// Read reads from the socket. During the handshake, it then waits until the limiter lets the connection compute.
func (c *Conn) Read(b []byte) (int, error) {
	if c.ended {
		return c.Conn.Read(b)
	}

	c.stopComputing()
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.limiter.running <- struct{}{}
		c.computing = true
	}
	return n, err
}

// Write lets another handshake compute, and writes to the socket.
func (c *Conn) Write(b []byte) (int, error) {
	c.stopComputing()
	return c.Conn.Write(b)
}

// EndHandshake lifts the limit from the connection. Call it when the handshake has succeeded or failed.
func (c *Conn) EndHandshake() {
	c.stopComputing()
	c.ended = true
}

func (c *Conn) stopComputing() {
	if c.computing {
		c.computing = false
		<-c.limiter.running
	}
}
