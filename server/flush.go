package server

import (
	"errors"
	"os"
	"slices"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxOutputBytes is the buffered output that triggers a flush during a pipeline.
const maxOutputBytes = 256 << 10

// unsentGrant is a grant whose reply is still in the write buffer. It can be revoked until its first byte is
// written.
type unsentGrant struct {
	key          string
	grant        *semaphore.Grant
	keepPosition bool // the client chose the holder ID, so it can retry and get its queue position back

	// The encoded reply is conn.out.buf[start:end]. A Session encodes nothing, and leaves these fields zero.
	start, end int
	resp3      bool
}

func newUnsentGrant(call *command.Call, grant *semaphore.Grant) unsentGrant {
	request := call.Request.(semaphore.Acquire)
	return unsentGrant{key: request.Key, grant: grant, keepPosition: !request.GeneratedHolder}
}

// flush writes the buffered replies, and revokes the grants that cannot reach the client. If the write fails,
// flush closes the socket.
func (c *conn) flush() {
	if c.out.Len() == 0 {
		return
	}

	c.expectRequests()

	// The first write after a disconnect still succeeds, so check the socket before sending a grant.
	//
	// Here and after a failed write, hang up the open waits before revoking. Otherwise the backend could grant the
	// freed permits to another wait of this same client.
	if len(c.unsent) > 0 && c.disconnected() {
		c.hangUpWaits()
		c.takeBackUnsent() // a client that has only closed its sending side still reads replies
	}

	c.chargeBuffers()
	written, err := c.stream.Flush()
	if err != nil {
		c.hangUpWaits()
	}
	c.revokeUnsent(written)
	c.chargeBuffers()

	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.server.warnings.Warn("client is not reading its replies; connection closed", "client", c.remoteAddr, "id", c.id)
	}
}

// flushIfFull flushes a full buffer, which limits the memory used by a long pipeline.
func (c *conn) flushIfFull() {
	limit := maxOutputBytes
	if !c.loggedIn() {
		limit = stream.BufferSize / 2 // keep an unauthenticated client within one pooled buffer
	}
	if c.out.Len() >= limit {
		c.flush()
	}
}

// takeBackUnsent revokes the buffered grants, and replaces each by null, or by UNCERTAIN if it may still be held.
func (c *conn) takeBackUnsent() {
	errs := c.revokeAndConfirm(c.unsent...)

	defer c.out.SetRESP3(c.out.RESP3())

	// Replace the last grant first, so that the offsets of the earlier ones stay valid.
	for i, u := range slices.Backward(c.unsent) {
		c.out.SetRESP3(u.resp3)
		reply := c.out.Aside(func() {
			if errs[i] != nil {
				c.writeError(errs[i])
			} else {
				c.out.NullArray()
			}
		})
		c.out.Replace(u.start, u.end, reply)
	}
	c.unsent = nil
}

// revokeAndConfirm revokes grants whose client is about to be told that it got none. For each grant, it returns nil
// if that is true, and UNCERTAIN otherwise.
//
// Backend.Revoke alone is not enough. It only queues the request, which is lost if this server cannot reach the leader
// or Redis, and then stops.
func (c *conn) revokeAndConfirm(grants ...unsentGrant) []error {
	checks := make([]semaphore.Request, len(grants))
	errs := make([]error, len(grants))
	for i, u := range grants {
		c.revoke(u.key, u.grant, u.keepPosition)
		checks[i] = semaphore.Check{Key: u.key, Holder: u.grant.Holder, Token: u.grant.Token}
		errs[i] = semaphore.Uncertain(u.grant.Holder)
	}

	i := 0
	for batch := range slices.Chunk(checks, semaphore.MaxBatch) {
		for _, reply := range c.server.backend.Do(batch) {
			if reply.Err != nil {
				return errs // each further batch would wait for the same timeout
			}
			if reply.Value == semaphore.Number(0) {
				errs[i] = nil
			}
			i++
		}
	}
	return errs
}

// revokeUnsent revokes each grant of which no byte was sent, and empties c.unsent. written is the number of bytes of
// the write buffer that were sent.
func (c *conn) revokeUnsent(written int) {
	for _, u := range c.unsent {
		if u.start >= written {
			c.revoke(u.key, u.grant, u.keepPosition)
		}
	}
	clear(c.unsent)
	c.unsent = c.unsent[:0]
}

// revoke frees the permits of a grant that has not reached the client. For keepPosition, see
// [semaphore.Backend.Revoke].
func (c *conn) revoke(key string, g *semaphore.Grant, keepPosition bool) {
	if !g.Revocable() {
		return
	}

	c.server.metrics.revoked.Inc()
	if o := c.server.cfg.Observer; o != nil {
		o.Revoked(c.identity(), key, g)
	}
	c.server.backend.Revoke(key, g, keepPosition)
}
