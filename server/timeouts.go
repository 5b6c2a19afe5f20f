package server

import "time"

// timeouts holds a connection's deadlines and the times from which they count. Setting a deadline costs as
// much as parsing a command, so a connection only sets one when it changes.
type timeouts struct {
	read         time.Time // current deadline of the socket
	loggedOutAt  time.Time // when the client became unauthenticated
	partialSince time.Time // when the current incomplete command began, or zero
}

// nextReadDeadline returns the time at which a silent client is disconnected, or zero for never.
func (c *conn) nextReadDeadline(now time.Time) time.Time {
	cfg := &c.server.cfg
	t := &c.timeouts

	// dispatch clears partialSince after each command. Clear it here too, because a blank line never gets there.
	if c.in.empty() {
		t.partialSince = time.Time{}
	} else if t.partialSince.IsZero() {
		t.partialSince = now
	}

	switch {
	case cfg.HandshakeTimeout > 0 && c.in.unauthenticated:
		return t.loggedOutAt.Add(cfg.HandshakeTimeout)
	case cfg.HandshakeTimeout > 0 && !t.partialSince.IsZero():
		return t.partialSince.Add(cfg.HandshakeTimeout)
	case cfg.IdleTimeout > 0:
		return now.Add(cfg.IdleTimeout)
	}
	return time.Time{}
}

func (c *conn) setReadDeadline(deadline time.Time) {
	if deadline != c.timeouts.read {
		c.timeouts.read = deadline
		c.socket.SetReadDeadline(deadline)
	}
}

// longAgo returns a deadline that interrupts a blocked read.
func longAgo() time.Time { return time.Unix(1, 0) }
