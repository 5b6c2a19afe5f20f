package server

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// What a connection reads and writes, and when.

// relieve writes the replies where many have gathered, before more commands are carried out. Who has yet to
// log in gets no more memory for them than the buffer that everybody borrows.
func (c *conn) relieve() error {
	limit := maxOutputBytes
	if c.in.anon {
		limit = min(limit, bufferSize/2)
	}
	if c.out.len() < limit {
		return nil
	}
	return c.flush()
}

// flush writes the replies. Before it tells anybody of a grant it looks whether the client is still
// there; grants that were not told are given back.
func (c *conn) flush() error {
	if c.out.len() == 0 {
		return nil
	}
	if c.broken != nil {
		c.out.unwritten(0, c.giveBack)
		c.out.reset()
		return c.broken
	}
	if len(c.out.grants) > 0 && c.hungUp() {
		c.out.withdraw(c.giveBack)
	}
	if c.silence.total() {
		c.out.drop(c.giveBack)
		return nil
	}
	c.renewWriteDeadline()
	n, err := c.net.Write(c.out.buf)
	if err != nil {
		c.broken = err
		c.out.unwritten(n, c.giveBack)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.server.cfg.Logger.Warn("client does not read its replies; connection closed", "client", c.remote, "id", c.id)
	}
	c.out.reset()
	return err
}

// hungUp looks whether the client is still there.
func (c *conn) hungUp() bool {
	switch {
	case c.gone != nil:
		return true
	case c.tap != nil:
		return c.overhears()
	}
	return c.socket.hungUp()
}

func (c *conn) giveBack(key string, g *semaphore.Grant, keepPosition bool) {
	c.server.metrics.givenBack.Inc()
	c.server.backend.Revoke(key, g, keepPosition && !c.loggedOut.Load())
}

// read waits for more from the client.
func (c *conn) read() error {
	if c.overheard {
		c.overheard = false
		return nil
	}
	if c.gone != nil {
		return c.gone
	}
	c.arrive()
	c.in.shrink()
	now := time.Now()
	if !c.in.idle() && c.partial.IsZero() {
		c.partial = now
	}
	deadline := c.deadline(now)
	if c.in.buf != nil && c.in.idle() {
		soon := within(restAfter, now, c.readBy)
		if deadline.IsZero() || soon.Before(deadline) {
			err := c.readUntil(soon)
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
		}
		c.rest()
	}
	return c.readUntil(deadline)
}

// readUntil reads once. The order of its first two steps and the reverse one of Server.Shutdown make
// sure that one of them sees the other.
func (c *conn) readUntil(deadline time.Time) error {
	c.setReadDeadline(deadline)
	if c.server.stopping() {
		return errStopping
	}
	n, err := c.in.fill(c.net)
	if n > 0 {
		c.spoke.Store(time.Now().UnixMilli())
		c.gone = err
		return nil
	}
	if c.server.stopping() {
		return errStopping
	}
	return err
}

// rest gives memory back that a silent client does not need.
func (c *conn) rest() {
	c.in.rest()
	if cap(c.run) > keepRun {
		c.run, c.requests = nil, nil
	}
}

// linger lets the last words reach the client: closing a socket with unread bytes in it resets the
// connection, which discards what is still on its way.
func (c *conn) linger() {
	const patience, most = 200 * time.Millisecond, 1 << 20
	half, ok := c.net.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	c.setReadDeadline(time.Now().Add(patience))
	if c.server.stopping() {
		return
	}
	_, _ = io.CopyN(io.Discard, c.net, most) // whatever comes, it is closed next
}
