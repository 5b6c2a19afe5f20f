package server

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// disconnectPollInterval is how often the socket of a blocked client is polled once its read buffer is full.
const disconnectPollInterval = 100 * time.Millisecond

// disconnected reports whether the client has closed or half-closed the connection. It does not block.
func (c *conn) disconnected() bool {
	switch {
	case c.readErr != nil || c.writeErr != nil:
		return true
	case c.socket.UsesTLS() && !c.isSession:
		return c.peekTLS()
	}
	return c.socket.PeerClosed()
}

// whileConnected runs a slow operation, and cancels its context if the client disconnects. It returns when the
// operation has returned.
func (c *conn) whileConnected(operation func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		operation(ctx)
		cancel()
		c.waker.wake()
	}()

	for ctx.Err() == nil && !c.server.shuttingDown() {
		connected := c.readAhead()
		if !connected {
			cancel()
		}
	}
	<-done
}

// readAhead reads input into the buffer while a command blocks. The input is executed later; the point of reading is
// to notice a disconnect at once. readAhead returns after one read or wake-up, and reports whether the client is
// still connected.
func (c *conn) readAhead() (connected bool) {
	if c.readErr != nil || c.writeErr != nil {
		return false
	}
	if c.in.buffered() >= maxReadAhead {
		return c.sleepWithFullBuffer()
	}

	// The read has no deadline, so a timeout means that Shutdown has interrupted it.
	err := c.readOrWake(time.Time{})
	interrupted := errors.Is(err, errWoken) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, semaphore.ErrShutdown)
	if err != nil && !interrupted {
		c.readErr = err
	}
	return c.readErr == nil
}

// sleepWithFullBuffer replaces the read of readAhead once maxReadAhead bytes are buffered. It sleeps until a wake-up
// or for the poll interval, and then asks the socket whether the client has disconnected.
func (c *conn) sleepWithFullBuffer() (connected bool) {
	c.chargeBuffers()
	select {
	case <-c.waker.woken:
	case <-c.server.running.Done():
	case <-time.After(c.server.pollInterval):
	}

	// Do not set readErr, because the socket may hold more commands. A client that has only half-closed expects their
	// replies, and closing a socket with unread input would reset the connection.
	if c.socket.PeerClosed() {
		return false
	}
	return c.refreshUser()
}

// peekTLS buffers the available input without blocking, and reports whether the client has disconnected. Polling
// the socket is not enough, because a TLS client half-closes with an encrypted close_notify message.
func (c *conn) peekTLS() bool {
	for c.in.buffered() < maxReadAhead {
		n, err := c.in.fill(nonblockingReader{c.socket})
		if n > 0 {
			c.peeked = true
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return false
		}
		if err != nil {
			c.readErr = err
			return true
		}
	}
	return c.socket.PeerClosed()
}
