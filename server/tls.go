package server

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/semserver/semserver/internal/socket"
)

const (
	// plaintextTimeout is how long a plaintext client on a TLS port receives errors before it is disconnected.
	plaintextTimeout = 5 * time.Second
	// maxTLSRejections limits the number of concurrent handshakes with rejected clients, and rejectionTimeout limits
	// the duration of each. See rejectTLS.
	maxTLSRejections = 32
	rejectionTimeout = time.Second
)

// handshake runs the TLS handshake and reports whether the connection can be served.
func (c *conn) handshake() bool {
	ctx := c.server.running
	if timeout := c.server.cfg.HandshakeTimeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	if err := c.socket.Handshake(ctx); err != nil {
		c.handshakeFailed(err)
		return false
	}

	if err := c.session.CheckPeer(); err != nil {
		c.server.metrics.rejected.Add(1)
		c.writeError(err)
		c.flush()
		c.closing = true
		return false
	}
	return true
}

func (c *conn) handshakeFailed(err error) {
	if c.server.shuttingDown() {
		return
	}
	if !errors.Is(err, io.EOF) { // a TCP health check is not a failure
		c.server.metrics.failedHandshakes.Add(1)
	}
	c.server.cfg.Logger.Debug("TLS handshake failed", "client", c.socket.Address(), "error", err)
	if errors.Is(err, socket.ErrPlaintext) {
		c.rejectPlaintext()
	}
}

// rejectTLS completes a handshake in the background, sends the reason for the rejection, and closes the connection.
// If it only closed the connection, a full server would look like one that is down, and the client might start its
// work without a permit. If maxTLSRejections handshakes are already running, the client gets no reason.
func (s *Server) rejectTLS(c *conn, reason error) {
	leave, ok := s.tlsRejections.TryEnter(c.client(), 1)
	if !ok {
		c.socket.Abort()
		return
	}
	if !s.addTask() {
		leave()
		c.socket.Abort()
		return
	}

	go func() {
		defer s.wg.Done()
		defer leave()
		defer c.socket.Abort()

		c.socket.SetDeadline(time.Now().Add(rejectionTimeout))
		if c.socket.Handshake(context.Background()) != nil {
			return
		}
		if _, err := io.WriteString(c.socket, "-"+reason.Error()+"\r\n"); err == nil {
			c.socket.Linger()
		}
	}()
}

// rejectPlaintext answers every command with errTLSRequired. One error would not be enough, because some client
// libraries ignore the replies to their first commands.
func (c *conn) rejectPlaintext() {
	deadline := c.created.Add(plaintextTimeout)
	for !c.closing && c.stream.CanWrite() && time.Now().Before(deadline) {
		args, parseErr := c.nextCommand(false)
		if args == nil && parseErr == nil {
			if err := c.readUntil(deadline); err != nil {
				return
			}
			continue
		}
		if len(args) == 0 && parseErr == nil {
			continue
		}

		c.writeError(errTLSRequired)
		c.flush()
		c.closing = parseErr != nil
	}
}
