package server

import (
	"context"
	"errors"
	"io"
	"os"
	"time"
)

// disconnectPollInterval is how often the socket of a blocked client is polled once its read buffer is full.
const disconnectPollInterval = 100 * time.Millisecond

// disconnected reports whether the client has closed or half-closed the connection. It does not block.
func (c *conn) disconnected() bool {
	switch {
	case c.readErr != nil || c.writeErr != nil:
		return true
	case c.peek != nil:
		return c.peekTLS()
	}
	return c.socket.peerClosed()
}

// watchDisconnect returns a context that is canceled when the client disconnects. It starts a goroutine that
// owns the read buffer until stop returns. The caller must call stop exactly once.
func (c *conn) watchDisconnect() (connected context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	if c.readErr != nil || c.writeErr != nil {
		cancel()
		return ctx, cancel
	}
	c.setReadDeadline(time.Time{})
	result := make(chan error)
	go func() {
		err := c.readAhead(ctx)
		if err != nil {
			cancel()
		}
		result <- err
	}()
	return ctx, func() {
		cancel()
		c.setReadDeadline(longAgo())
		c.readErr = <-result
	}
}

// readAhead buffers input until the client disconnects, and returns the read error. It returns nil if it is
// interrupted.
func (c *conn) readAhead(ctx context.Context) error {
	for c.in.buffered() < maxReadAhead {
		_, err := c.in.fill(c.stream)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return err
		}
	}

	socket := newSocket(c.raw) // flush may use c.socket concurrently
	ticker := time.NewTicker(c.server.pollInterval)
	defer ticker.Stop()
	for !socket.peerClosed() {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
	return io.EOF
}

// peekTLS buffers the available input without blocking, and reports whether the client has disconnected. Polling
// the socket is not enough, because a TLS client half-closes with an encrypted close_notify message.
func (c *conn) peekTLS() bool {
	c.peek.nonblocking = true
	defer func() { c.peek.nonblocking = false }()
	for c.in.buffered() < maxReadAhead {
		n, err := c.in.fill(c.stream)
		c.peeked = c.peeked || n > 0
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
		if err != nil {
			c.readErr = err
			return true
		}
	}
	return c.socket.peerClosed()
}
