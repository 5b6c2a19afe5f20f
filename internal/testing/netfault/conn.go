package netfault

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

const (
	dialTimeout = 5 * time.Second
	// Each direction buffers up to queueLength chunks of chunkSize bytes.
	chunkSize   = 16 << 10
	queueLength = 64
)

// conn is a proxied connection from link.From to link.To.
type conn struct {
	network *Network
	link    Link
	source  *net.TCPConn
	done    chan struct{} // closed by reset

	mu     sync.Mutex
	target *net.TCPConn
	closed bool
}

func newConn(nw *Network, l Link, source *net.TCPConn) *conn {
	return &conn{network: nw, link: l, source: source, done: make(chan struct{})}
}

// reset closes both sides with RST.
func (c *conn) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	close(c.done)
	abort(c.source)
	if c.target != nil {
		abort(c.target)
	}
}

func abort(c *net.TCPConn) {
	// These fail only if the connection is already closed.
	_ = c.SetLinger(0)
	_ = c.Close()
}

// serve forwards data until both directions are closed.
func (c *conn) serve(address string) {
	defer c.reset()
	if !c.awaitLink(c.link) {
		return
	}
	target, err := net.DialTimeout("tcp", address, dialTimeout)
	if err != nil {
		return // the deferred reset notifies the source
	}
	if !c.setTarget(target.(*net.TCPConn)) {
		return
	}
	var streams sync.WaitGroup
	streams.Go(func() { c.forward(c.link, c.source, c.target) })
	streams.Go(func() { c.forward(Link{c.link.To, c.link.From}, c.target, c.source) })
	streams.Wait()
}

func (c *conn) setTarget(target *net.TCPConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		abort(target)
		return false
	}
	c.target = target
	return true
}

// awaitLink blocks while l is held. It returns false if the connection is reset first.
func (c *conn) awaitLink(l Link) bool {
	for {
		rule, changed := c.network.rule(l)
		if !rule.Hold {
			return true
		}
		select {
		case <-changed:
		case <-c.done:
			return false
		}
	}
}

// chunk is the result of one read, waiting for delivery.
type chunk struct {
	bytes []byte
	due   time.Time
	err   error // read error that followed the bytes
}

// forward copies one direction of the connection, applying the rule of l.
func (c *conn) forward(l Link, from, to *net.TCPConn) {
	queue := make(chan chunk, queueLength)
	var reader sync.WaitGroup
	reader.Go(func() { c.read(l, from, queue) })
	c.write(l, to, queue)
	reader.Wait()
}

func (c *conn) read(l Link, from *net.TCPConn, queue chan<- chunk) {
	defer close(queue)
	last := time.Time{}
	for {
		buf := make([]byte, chunkSize)
		n, err := from.Read(buf)
		rule, _ := c.network.rule(l)
		delay := rule.Delay
		if rule.Jitter > 0 {
			delay += rand.N(rule.Jitter)
		}
		if due := time.Now().Add(delay); due.After(last) {
			last = due // jitter must not reorder chunks
		}
		select {
		case queue <- chunk{buf[:n], last, err}:
		case <-c.done:
			return
		}
		if err != nil {
			return
		}
	}
}

func (c *conn) write(l Link, to *net.TCPConn, queue <-chan chunk) {
	writeFailed := false
	for piece := range queue {
		if !c.sleepUntil(piece.due) || !c.awaitLink(l) {
			continue // drain the queue after a reset
		}
		// The opposite direction detects a closed peer and reports it, subject to its own rule.
		if !writeFailed {
			_, err := to.Write(piece.bytes)
			writeFailed = err != nil
		}
		if rule, _ := c.network.rule(l); rule.Rate > 0 {
			c.sleepUntil(time.Now().Add(time.Duration(len(piece.bytes)) * time.Second / time.Duration(rule.Rate)))
		}
		switch {
		case errors.Is(piece.err, io.EOF):
			_ = to.CloseWrite() // fails only if the peer has disconnected
		case piece.err != nil:
			c.reset()
		}
	}
}

// sleepUntil waits for the deadline. It returns false if the connection is reset first.
func (c *conn) sleepUntil(deadline time.Time) bool {
	left := time.Until(deadline)
	if left <= 0 {
		return true
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-c.done:
		return false
	}
}
