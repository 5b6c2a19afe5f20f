package transport

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// maxMessage limits an encoded request or response, in bytes.
	maxMessage = 64 << 10
	// keepFor is how long Poll uses a connection. Only a new connection shows that the peer's name still resolves, and
	// that the certificates are still valid.
	keepFor = 10 * time.Second
)

var errTooLong = errors.New("message is too long")

// Call sends a request to the node at address and decodes the response, both as JSON. It returns the identity
// of that node. The error is a *RejectedError if the peer's handler failed, and a NotSentError if the peer never got
// the request. After any other error the outcome is unknown.
func (n *Network) Call(ctx context.Context, address string, request, response any) (Peer, error) {
	c, peer, err := n.Dial(ctx, address, RPC)
	if err != nil {
		return Peer{}, NotSentError{err}
	}
	defer c.Close()
	return peer, callOn(ctx, c, address, request, response)
}

// keptConn is a connection that Poll uses for several calls.
type keptConn struct {
	net.Conn
	self    Peer // this node's identity in the handshake
	peer    Peer
	expires time.Time
}

// Poll is like Call, but keeps the connection for the next Poll of that address, which saves a TLS handshake. The
// request must be read-only: the peer may get it twice, and may have got it even if Poll returns a NotSentError.
func (n *Network) Poll(ctx context.Context, address string, request, response any) (Peer, error) {
	self := n.handler.Introduce()
	n.closeOutdated(self)

	if idle, ok := n.kept.LoadAndDelete(address); ok {
		c := idle.(*keptConn)
		err := n.callAndKeep(ctx, c, address, request, response)
		if err == nil || ctx.Err() != nil {
			return c.peer, err
		}
		// The peer may have restarted, so dial again.
	}

	dialed, peer, err := n.Dial(ctx, address, RPC)
	if err != nil {
		return Peer{}, NotSentError{err}
	}
	c := &keptConn{Conn: dialed, self: self, peer: peer, expires: time.Now().Add(keepFor)}
	return peer, n.callAndKeep(ctx, c, address, request, response)
}

// closeOutdated closes the idle connections that have expired. It also closes those that were opened before this node's
// identity changed, for example before the node got its cluster ID.
func (n *Network) closeOutdated(self Peer) {
	for address, idle := range n.kept.Range {
		c := idle.(*keptConn)
		if c.self == self && time.Now().Before(c.expires) {
			continue
		}
		stillIdle := n.kept.CompareAndDelete(address, c)
		if stillIdle {
			c.Close()
		}
	}
}

// callAndKeep makes one call on c, and then keeps or closes c.
func (n *Network) callAndKeep(ctx context.Context, c *keptConn, address string, request, response any) error {
	err := callOn(ctx, c, address, request, response)
	if err != nil || ctx.Err() != nil {
		c.Close()
		return err
	}

	_, hasAnother := n.kept.LoadOrStore(address, c)
	if hasAnother {
		c.Close()
	}
	return nil
}

// callOn makes one call on c. After an error, or if ctx has ended, c must not be used again.
func callOn(ctx context.Context, c net.Conn, address string, request, response any) error {
	stop := context.AfterFunc(ctx, func() { interrupt(c) })
	defer stop()

	m, err := exchange(c, request)
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("call %s: %w: %w", address, ctx.Err(), err)
	case err != nil:
		return fmt.Errorf("call %s: %w", address, err)
	case m.Error != "":
		return &RejectedError{Reason: m.Error}
	}
	if err := json.Unmarshal(m.Body, response); err != nil {
		return fmt.Errorf("call %s: decode response: %w", address, err)
	}
	return nil
}

// NotSentError is the error of a call that did not reach the peer, and so is safe to retry.
type NotSentError struct{ Err error }

func (e NotSentError) Error() string { return e.Err.Error() }

func (e NotSentError) Unwrap() error { return e.Err }

func exchange(c net.Conn, request any) (message, error) {
	if err := writeMessage(c, message{Body: encode(request)}); err != nil {
		return message{}, err
	}
	return readMessage(c)
}

// ServeCalls serves each call on a connection with the purpose RPC, and closes the connection. The timeout limits reading
// the first request, and writing a response. The context of handle is canceled when the caller disconnects.
func ServeCalls(c net.Conn, timeout time.Duration, handle func(ctx context.Context, request json.RawMessage) (any, error)) {
	// The deferred Close must run before the deferred Wait, because closing the connection ends the reader.
	var reader sync.WaitGroup
	defer reader.Wait()
	defer c.Close()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	// The caller sends nothing during a call, so the reader notices at once when the connection ends.
	requests := make(chan message)
	c.SetReadDeadline(time.Now().Add(timeout))
	reader.Go(func() {
		defer close(requests)
		defer cancel()
		for {
			request, err := readMessage(c)
			if err != nil {
				return
			}
			c.SetReadDeadline(time.Time{})

			select {
			case requests <- request:
			case <-ctx.Done():
				return
			}
		}
	})

	for request := range requests {
		var response message
		result, err := handle(ctx, request.Body)
		if err != nil {
			response.Error = err.Error()
		} else {
			response.Body = encode(result)
		}

		c.SetWriteDeadline(time.Now().Add(timeout))
		err = writeMessage(c, response)
		if errors.Is(err, errTooLong) {
			err = writeMessage(c, message{Error: truncate(err.Error(), maxReason)})
		}
		if err != nil {
			return
		}
	}
}

// message is a request or a response. It is sent as JSON with a 32-bit length prefix.
type message struct {
	Error string          `json:"error,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
}

func encode(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // only types that can be encoded are sent
	}
	return text
}

func writeMessage(w io.Writer, m message) error {
	text := encode(m)
	if len(text) > maxMessage {
		return fmt.Errorf("%w: %d bytes; the limit is %d", errTooLong, len(text), maxMessage)
	}
	prefix := binary.BigEndian.AppendUint32(nil, uint32(len(text)))
	_, err := w.Write(append(prefix, text...))
	return err
}

func readMessage(r io.Reader) (message, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return message{}, err
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > maxMessage {
		return message{}, fmt.Errorf("%w: %d bytes; the limit is %d", errTooLong, n, maxMessage)
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(r, text); err != nil {
		return message{}, err
	}
	var m message
	err := json.Unmarshal(text, &m)
	return m, err
}
