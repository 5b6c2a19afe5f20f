package resp

import (
	"bufio"
	"crypto/tls"
	"net"
	"strconv"
)

// Conn is a connection to a server. One goroutine may send while another receives.
// The caller sets deadlines, and must close the connection after any error.
type Conn struct {
	net.Conn
	in  *bufio.Reader
	out []byte // queued commands
}

// NewConn wraps an established connection.
func NewConn(conn net.Conn) *Conn { return &Conn{Conn: conn, in: bufio.NewReader(conn)} }

// Reader returns the read buffer, for callers that need the raw bytes of a reply.
func (c *Conn) Reader() *bufio.Reader { return c.in }

// Abort closes the connection at once. On a TLS connection, Close can block for up to five seconds to send an
// alert.
func (c *Conn) Abort() {
	socket := c.Conn
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn()
	}
	socket.Close()
}

// Queue buffers a command until the next Flush. See [Append] for the argument types.
func (c *Conn) Queue(args ...any) { c.out = Append(c.out, args...) }

// Flush sends all queued commands in one write.
func (c *Conn) Flush() error {
	_, err := c.Write(c.out)
	c.out = c.out[:0]
	return err
}

// Do sends one command and returns its reply.
func (c *Conn) Do(args ...any) (any, error) {
	c.Queue(args...)
	if err := c.Flush(); err != nil {
		return nil, err
	}
	return c.Receive()
}

// Append appends an encoded command to buf. It panics unless every argument is a string, an int or an int64.
// Formatting other types with package fmt would make the arguments of all calls escape to the heap.
func Append(buf []byte, args ...any) []byte {
	buf = appendHeader(buf, '*', len(args))
	var digits [20]byte
	for _, arg := range args {
		switch arg := arg.(type) {
		case string:
			buf = appendBulk(buf, arg)
		case int:
			buf = appendBulk(buf, strconv.AppendInt(digits[:0], int64(arg), 10))
		case int64:
			buf = appendBulk(buf, strconv.AppendInt(digits[:0], arg, 10))
		default:
			panic("resp: argument is not a string, int or int64")
		}
	}
	return buf
}

func appendHeader(buf []byte, kind byte, length int) []byte {
	buf = append(buf, kind)
	buf = strconv.AppendInt(buf, int64(length), 10)
	return append(buf, crlf...)
}

func appendBulk[T string | []byte](buf []byte, s T) []byte {
	buf = appendHeader(buf, '$', len(s))
	buf = append(buf, s...)
	return append(buf, crlf...)
}
