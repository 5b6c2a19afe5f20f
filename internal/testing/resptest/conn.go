package resptest

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// Reply types, so that tests need only one import.
type (
	// Simple is a status reply.
	Simple = resp.Simple
	// Error is an error reply.
	Error = resp.Error
	// Map is a RESP3 map.
	Map = resp.Map
)

// Timeout limits dialing and the wait for a reply. It is generous, so that a slow machine does not fail a test.
const Timeout = 40 * time.Second

// Conn is one connection. One goroutine may write while another reads.
type Conn struct {
	net.Conn
	decoder *resp.Conn
}

// Dial connects to a server.
func Dial(addr string) (*Conn, error) {
	c, err := net.DialTimeout("tcp", addr, Timeout)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	return Over(c), nil
}

// DialTLS connects to a server over TLS.
func DialTLS(addr string, cfg *tls.Config) (*Conn, error) {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: Timeout}, "tcp", addr, cfg)
	if err != nil {
		return nil, fmt.Errorf("dial TLS: %w", err)
	}
	return Over(c), nil
}

// Over wraps an established connection.
func Over(c net.Conn) *Conn { return &Conn{Conn: c, decoder: resp.NewConn(c)} }

// Encode appends a command to out, formatting each argument with fmt.Sprint.
func Encode(out []byte, args ...any) []byte {
	strs := make([]any, len(args))
	for i, arg := range args {
		strs[i] = fmt.Sprint(arg)
	}
	return resp.Append(out, strs...)
}

// Send writes one command.
func (c *Conn) Send(args ...any) error {
	_, err := c.Write(Encode(nil, args...))
	return err
}

// Do sends a command and returns its reply. An error reply is returned as a value of type [Error].
func (c *Conn) Do(args ...any) (any, error) {
	if err := c.Send(args...); err != nil {
		return nil, err
	}
	return c.Receive(Timeout)
}

// Pipeline sends commands in one write and returns their replies.
func (c *Conn) Pipeline(commands ...[]any) ([]any, error) {
	var request []byte
	for _, command := range commands {
		request = Encode(request, command...)
	}
	if _, err := c.Write(request); err != nil {
		return nil, err
	}

	var replies []any
	for range commands {
		reply, err := c.Receive(Timeout)
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// Receive reads one reply, which must be complete within the timeout.
func (c *Conn) Receive(timeout time.Duration) (any, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	return c.decoder.Receive()
}

// Raw reads n bytes without decoding them.
func (c *Conn) Raw(n int, timeout time.Duration) (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	buf := make([]byte, n)
	n, err := io.ReadFull(c.decoder.Reader(), buf)
	return string(buf[:n]), err
}

// Reset closes the connection with RST instead of FIN.
func (c *Conn) Reset() error {
	socket := c.Conn
	if over, ok := socket.(*tls.Conn); ok {
		socket = over.NetConn()
	}
	if err := socket.(*net.TCPConn).SetLinger(0); err != nil {
		return err
	}
	return socket.Close()
}

// CloseWrite half-closes the connection.
func (c *Conn) CloseWrite() error { return c.Conn.(interface{ CloseWrite() error }).CloseWrite() }
