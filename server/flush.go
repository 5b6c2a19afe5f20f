package server

import (
	"errors"
	"os"
	"slices"

	"github.com/semserver/semserver/internal/session"
)

// unsentGrant is a grant whose reply is still in the write buffer.
type unsentGrant struct {
	session.Grant
	start, end int // offsets of the reply
}

// flush writes the buffered replies, and revokes the grants that cannot reach the client. If the write fails,
// flush closes the socket.
func (c *conn) flush() {
	c.endReservation()
	if c.out.Len() == 0 {
		return
	}

	// The first write after a disconnect still succeeds, so check the socket before sending a grant.
	//
	// Here and after a failed write, hang up the open waits before revoking. Otherwise the backend could grant the
	// freed permits to another wait of this same client.
	if len(c.unsent) > 0 && c.stream.Gone() {
		c.session.HangUp()
		c.takeBackUnsent() // a client that has only closed its sending side still reads replies
	}

	c.chargeBuffers()
	couldWrite := c.stream.CanWrite()
	written, err := c.stream.Flush()
	if err != nil {
		c.session.HangUp()
	}
	c.revokeUnsent(written)
	c.chargeBuffers()

	if couldWrite && errors.Is(err, os.ErrDeadlineExceeded) {
		c.server.warnings.Warn("client is not reading its replies; connection closed", "client", c.socket.Address(), "id", c.id)
	}
}

// takeBackUnsent revokes the buffered grants, and replaces each by an error.
func (c *conn) takeBackUnsent() {
	grants := make([]session.Grant, len(c.unsent))
	for i, u := range c.unsent {
		grants[i] = u.Grant
	}
	errs := c.session.TakeBack(session.ErrClientGone, grants...)

	// Replace the last grant first, so that the offsets of the earlier ones stay valid.
	for i, u := range slices.Backward(c.unsent) {
		reply := c.out.Aside(func() { c.writeError(errs[i]) })
		c.out.Replace(u.start, u.end, reply)
	}
	c.unsent = nil
}

// revokeUnsent revokes each grant of which no byte was sent, and empties c.unsent. written is the number of bytes of
// the write buffer that were sent.
func (c *conn) revokeUnsent(written int) {
	for _, u := range c.unsent {
		if u.start >= written {
			c.session.Revoke(u.Grant)
		}
	}
	c.unsent = emptied(c.unsent)
}
