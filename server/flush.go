package server

import (
	"errors"
	"os"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// unsentGrant is a new grant in the write buffer. It can be revoked until its first byte is written.
type unsentGrant struct {
	key          string
	grant        *semaphore.Grant
	keepPosition bool // the client chose the holder ID, so it can reclaim its position

	// The encoded reply is conn.out.buf[start:end]. A Session encodes nothing, and leaves these fields zero.
	start, end int
	resp3      bool
}

func newUnsentGrant(call *call, grant *semaphore.Grant) unsentGrant {
	request := call.request.(semaphore.Acquire)
	return unsentGrant{key: request.Key, grant: grant, keepPosition: !request.GeneratedHolder}
}

// flush writes the buffered replies, and revokes the grants that cannot reach the client. If the write fails,
// flush sets writeErr and closes the socket.
func (c *conn) flush() {
	if len(c.out.buf) == 0 {
		return
	}

	// The first write after a disconnect still succeeds, so ask the socket before a grant goes out. In both
	// cases below the waits hang up first, or the revoked permits would go to them.
	if len(c.unsent) > 0 && c.disconnected() {
		c.replaceGrantsWithNull() // a client that has only closed its sending side still reads replies
		c.hangUpWaits()
		c.revokeUnsent(0)
	}

	c.extendWriteDeadline()
	written, err := c.stream.Write(c.out.buf)
	if err != nil {
		c.hangUpWaits()
	}
	c.revokeUnsent(written)
	c.out.release()

	if err != nil {
		c.failWrites(err)
	}
}

// failWrites closes the socket after the first failed write.
func (c *conn) failWrites(err error) {
	if c.writeErr != nil {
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
	limit := maxOutputBytes
	if c.in.unauthenticated {
		limit = bufferSize / 2 // a stranger's replies stay within one pooled buffer
	}
	if len(c.out.buf) >= limit {
		c.flush()
	}
}

// replaceGrantsWithNull makes the buffered replies say that nothing was granted.
func (c *conn) replaceGrantsWithNull() {
	// From the end, so that the offsets of the others stay valid.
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

// revoke frees the permits of a grant that has not reached the client.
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
