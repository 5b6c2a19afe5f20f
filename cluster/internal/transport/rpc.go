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

// maxMessage limits an encoded request or response, in bytes.
const maxMessage = 64 << 10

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
	stop := context.AfterFunc(ctx, func() { interrupt(c) })
	defer stop()

	m, err := exchange(c, request)
	switch {
	case err != nil && ctx.Err() != nil:
		return peer, fmt.Errorf("call %s: %w: %w", address, ctx.Err(), err)
	case err != nil:
		return peer, fmt.Errorf("call %s: %w", address, err)
	case m.Error != "":
		return peer, &RejectedError{Reason: m.Error}
	}
	if err := json.Unmarshal(m.Body, response); err != nil {
		return peer, fmt.Errorf("call %s: decode response: %w", address, err)
	}
	return peer, nil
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

// ServeCall serves one call on a connection with the purpose RPC, and closes it. The timeout limits reading the
// request and writing the response. The context of handle is canceled when the caller disconnects.
func ServeCall(c net.Conn, timeout time.Duration, handle func(ctx context.Context, request json.RawMessage) (any, error)) {
	// Closing the connection ends the watcher, so it must come before the wait.
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer c.Close()

	c.SetReadDeadline(time.Now().Add(timeout))
	request, err := readMessage(c)
	if err != nil {
		return
	}
	c.SetReadDeadline(time.Time{})

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		_, _ = c.Read(make([]byte, 1)) // the caller sends nothing more, so this returns when the connection ends
	})

	var response message
	result, err := handle(ctx, request.Body)
	if err != nil {
		response.Error = err.Error()
	} else {
		response.Body = encode(result)
	}

	c.SetWriteDeadline(time.Now().Add(timeout))
	if err := writeMessage(c, response); errors.Is(err, errTooLong) {
		_ = writeMessage(c, message{Error: truncate(err.Error(), maxReason)})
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
