package server

import (
	"errors"
	"os"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// unsentGrant is a new grant in the write buffer. It can be revoked until its first byte is written.
type unsentGrant struct {
	start, end   int // offsets in the buffer
	resp3        bool
	key          string
	grant        *semaphore.Grant
	keepPosition bool // the client chose the holder ID, so it can reclaim its position
}

// flush writes the buffered replies, and revokes the grants that cannot reach the client. If the write fails,
// flush sets writeErr and closes the socket.
func (c *conn) flush() {
	if len(c.out.buf) == 0 {
		return
	}
	if len(c.unsent) > 0 && c.disconnected() {
		c.replaceGrantsWithNull() // a client that has only closed its sending side still reads replies
		c.hangUpWaits()           // first, or the revoked permits would go to them
		c.revokeUnsent(0)
	}
	c.extendWriteDeadline()
	n, err := c.stream.Write(c.out.buf)
	if err != nil {
		c.hangUpWaits()
	}
	c.revokeUnsent(n)
	c.out.release()
	if err == nil || c.writeErr != nil {
		return
	}
	c.writeErr = err
	c.abort()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.server.cfg.Logger.Warn("client is not reading its replies; connection closed", "client", c.remoteAddr, "id", c.id)
	}
}

// flushIfFull flushes a full buffer, which limits the memory used by a long pipeline.
func (c *conn) flushIfFull() {
	if n := len(c.out.buf); n >= maxOutputBytes || c.in.unauthenticated && n >= bufferSize/2 {
		c.flush()
	}
}

func (c *conn) replaceGrantsWithNull() {
	for _, u := range slices.Backward(c.unsent) {
		c.out.buf = slices.Replace(c.out.buf, u.start, u.end, []byte(nullArray(u.resp3))...)
	}
}

// revokeUnsent revokes the grants that start after the written bytes, and forgets the others.
func (c *conn) revokeUnsent(written int) {
	for _, u := range c.unsent {
		if u.start >= written {
			c.revoke(u.key, u.grant, u.keepPosition)
		}
	}
	clear(c.unsent)
	c.unsent = c.unsent[:0]
}

func (c *conn) revoke(key string, g *semaphore.Grant, keepPosition bool) {
	if g.Replayed { // the holder may know it from an earlier reply
		return
	}
	c.server.metrics.revoked.Inc()
	if o := c.server.cfg.Observer; o != nil {
		o.Revoked(c.identity(), key, g)
	}
	c.server.backend.Revoke(key, g, keepPosition)
}
