package resp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// These limits keep a corrupt reply from exhausting memory or the stack.
const (
	maxLength = 64 << 20 // bytes in a string, or elements in an array
	maxDepth  = 32
)

// ErrProtocol means that the peer sent something other than RESP.
var ErrProtocol = errors.New("invalid RESP reply")

// Simple is a status reply, such as OK.
type Simple string

// Map is a RESP3 map as alternating keys and values, in the order received.
type Map []any

// Error is an error reply.
type Error string

// Error returns the text of the reply.
func (e Error) Error() string { return string(e) }

// Code returns the first word, such as NOSEM.
func (e Error) Code() string {
	code, _, _ := strings.Cut(string(e), " ")
	return code
}

func hasCode(err error, code string) bool {
	reply, ok := errors.AsType[Error](err)
	return ok && reply.Code() == code
}

// Receive reads one reply.
func (c *Conn) Receive() (any, error) { return c.read(0, false) }

// ReceiveShallow is like Receive, but returns every array as empty, which avoids allocations.
func (c *Conn) ReceiveShallow() (any, error) { return c.read(0, true) }

func (c *Conn) read(depth int, shallow bool) (any, error) {
	kind, n, text, err := c.readHeader()
	if err != nil {
		return nil, err
	}
	switch kind {
	case '+':
		return Simple(text), nil
	case '-':
		return Error(text), nil
	case ':':
		return n, nil
	case '_':
		return nil, nil
	case '#':
		return string(text) == "t", nil
	case ',':
		return strconv.ParseFloat(string(text), 64)
	case '$', '=':
		buf := make([]byte, n+2)
		_, err := io.ReadFull(c.in, buf)
		return string(buf[:n]), err
	case '%':
		pairs, err := c.readArray(2*n, depth)
		return Map(pairs), err
	}
	if shallow {
		return []any(nil), c.discard(n)
	}
	return c.readArray(n, depth)
}

// readHeader reads the first line of a value, which holds either a number or a text.
// It reports the null values of RESP2 as kind '_'. The text is valid until the next read.
func (c *Conn) readHeader() (kind byte, n int64, text []byte, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return 0, 0, nil, err
	}
	if text, ok := bytes.CutSuffix(line[1:], []byte("\r\n")); ok {
		switch kind = line[0]; kind {
		case '+', '-', '_', '#', ',':
			return kind, 0, text, nil
		case ':', '$', '=', '*', '~', '>', '%':
			n, err := strconv.ParseInt(string(text), 10, 64)
			if err == nil && (kind == ':' || 0 <= n && n <= maxLength) {
				return kind, n, nil, nil
			}
			if n == -1 {
				return '_', 0, nil, nil
			}
		}
	}
	return 0, 0, nil, fmt.Errorf("%w: %.80q", ErrProtocol, line)
}

func (c *Conn) readArray(n int64, depth int) ([]any, error) {
	if depth == maxDepth {
		return nil, fmt.Errorf("%w: nested too deeply", ErrProtocol)
	}
	values := make([]any, 0, min(n, 1024))
	for range n {
		v, err := c.read(depth+1, false)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// discard skips count values.
func (c *Conn) discard(count int64) error {
	for ; count > 0; count-- {
		kind, n, _, err := c.readHeader()
		switch kind {
		case '$', '=':
			_, err = c.in.Discard(int(n) + 2)
		case '*', '~', '>':
			count += n
		case '%':
			count += 2 * n
		}
		if err != nil {
			return err
		}
	}
	return nil
}
