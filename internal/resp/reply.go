package resp

import (
	"bufio"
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
	maxLine   = 64 << 10 // bytes in a status or an error
	maxDepth  = 32
)

const crlf = "\r\n"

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

// DoStream sends one command whose reply is a string of any length, and returns a reader of that string. An error reply
// is returned as an [Error]. The connection cannot be used for other commands afterwards.
func (c *Conn) DoStream(args ...any) (*io.LimitedReader, error) {
	c.Queue(args...)
	if err := c.Flush(); err != nil {
		return nil, err
	}
	line, err := c.readLine()
	if err != nil {
		return nil, err
	}

	text := strings.TrimSuffix(string(line[1:]), crlf)
	if line[0] == '-' {
		return nil, Error(text)
	}
	length, err := strconv.ParseInt(text, 10, 64)
	if line[0] != '$' || err != nil || length < 0 {
		return nil, fmt.Errorf("%w: %.80q", ErrProtocol, line)
	}
	return &io.LimitedReader{R: c.in, N: length}, nil
}

// read reads one value. depth is the number of arrays that enclose it. If shallow is set, read skips the
// elements of an array.
func (c *Conn) read(depth int, shallow bool) (any, error) {
	h, err := c.readHeader()
	if err != nil {
		return nil, err
	}

	switch h.kind {
	case '+':
		return Simple(h.text), nil
	case '-':
		return Error(h.text), nil
	case ':':
		return h.number, nil
	case '_':
		return nil, nil
	case '#':
		return string(h.text) == "t", nil
	case ',':
		return strconv.ParseFloat(string(h.text), 64)
	case '$', '=':
		return c.readString(int(h.number))
	case '%':
		pairs, err := c.readArray(2*h.number, depth)
		return Map(pairs), err
	default: // an array, a set or a push
		if shallow {
			return []any(nil), c.discard(h.number)
		}
		return c.readArray(h.number, depth)
	}
}

// header is the first line of a value. It holds either a number or a text.
type header struct {
	kind   byte   // the type byte; the null values of RESP2 become RESP3's '_'
	number int64  // an integer, or the length of a string, an array or a map
	text   []byte // valid until the next read
}

func (c *Conn) readHeader() (header, error) {
	line, err := c.readLine()
	if err != nil {
		return header{}, err
	}
	h, ok := parseHeader(line)
	if !ok {
		return header{}, fmt.Errorf("%w: %.80q", ErrProtocol, line)
	}
	return h, nil
}

// readLine returns the next line with its ending. It allocates only if the line exceeds the read buffer.
func (c *Conn) readLine() ([]byte, error) {
	var head []byte // the parts of the line that have filled the read buffer
	for len(head) < maxLine {
		part, err := c.in.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			head = append(head, part...)
		case head == nil:
			return part, err
		default:
			return append(head, part...), err
		}
	}
	return nil, fmt.Errorf("%w: a line exceeds %d bytes", ErrProtocol, maxLine)
}

// parseHeader parses a line, which must not be empty.
func parseHeader(line []byte) (h header, ok bool) {
	kind := line[0]
	text, ok := bytes.CutSuffix(line[1:], []byte(crlf))
	if !ok {
		return header{}, false
	}

	switch kind {
	case '+', '-', '_', '#', ',':
		return header{kind: kind, text: text}, true
	case ':':
		n, err := strconv.ParseInt(string(text), 10, 64)
		return header{kind: kind, number: n}, err == nil
	case '$', '=', '*', '~', '>', '%':
		length, err := strconv.Atoi(string(text))
		if length == -1 {
			return header{kind: '_'}, true
		}
		return header{kind: kind, number: int64(length)}, err == nil && 0 <= length && length <= maxLength
	default:
		return header{}, false
	}
}

// readString reads a string and its line ending. It copies the string only once if it fits into the read buffer.
func (c *Conn) readString(length int) (string, error) {
	size := length + len(crlf)
	if size > c.in.Size() {
		buf := make([]byte, size)
		_, err := io.ReadFull(c.in, buf)
		return string(buf[:length]), err
	}

	buf, err := c.in.Peek(size)
	if err != nil {
		return "", err
	}
	text := string(buf[:length])
	_, err = c.in.Discard(size)
	return text, err
}

func (c *Conn) readArray(n int64, depth int) ([]any, error) {
	if depth == maxDepth {
		return nil, fmt.Errorf("%w: nested too deeply", ErrProtocol)
	}
	values := make([]any, 0, min(n, 1024)) // do not trust n with a large allocation
	for range n {
		v, err := c.read(depth+1, false)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// discard skips count values. The elements of a nested value are added to the count, so it needs no recursion.
func (c *Conn) discard(count int64) error {
	for ; count > 0; count-- {
		h, err := c.readHeader()
		if err != nil {
			return err
		}

		switch h.kind {
		case '$', '=':
			if _, err := c.in.Discard(int(h.number) + len(crlf)); err != nil {
				return err
			}
		case '*', '~', '>':
			count += h.number
		case '%':
			count += 2 * h.number
		}
	}
	return nil
}
