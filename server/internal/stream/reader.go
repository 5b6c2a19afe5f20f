package stream

import (
	"bytes"
	"io"
	"math"
	"strconv"
)

// MaxCommandBytes limits the size of a command.
const MaxCommandBytes = 1 << 20

// The other limits of a command. All are checked before memory is allocated.
const (
	maxArgs        = 128
	maxInlineBytes = 64 << 10

	// Before the login, a command must fit into one pooled buffer. The longest SEM command still fits, so
	// a client that forgot its password gets NOAUTH rather than a protocol error.
	maxUnauthenticatedArgs  = 48
	maxUnauthenticatedBytes = 7 << 10
)

// maxHeaderBytes limits a line such as "$5\r\n".
const maxHeaderBytes = 32

// tlsHandshakeByte is the first byte that a TLS client sends. No command starts with it.
const tlsHandshakeByte = 0x16

// noLength is reader.bulkLen while the header of the next argument has not been read.
const noLength = -1

// protocolError reports malformed input, in Redis's wording. The server closes the connection after sending it.
type protocolError string

func (e protocolError) Error() string { return "Protocol error: " + string(e) }

// reader is an incremental RESP parser. It resumes where it stopped, so it takes linear time even if the input
// arrives byte by byte. It allocates memory for received data only, never for an announced length.
type reader struct {
	pool            *bufferPool
	unauthenticated bool // the client has not logged in, so stricter limits apply

	// Invariant: start <= pos <= len(buf). The bytes before start have been returned, and fill may drop them.
	buf     []byte // nil while the connection is idle
	start   int    // offset of the current command
	pos     int    // offset at which parsing resumes
	scanned int    // offset at which the search for the end of an inline command resumes

	argsLeft int      // arguments of the current command that are still to be read; 0 between commands
	bulkLen  int      // length of the next argument, or noLength before its header
	spans    []span   // the arguments that have been read
	args     [][]byte // reused for the result of readCommand

	idleBuf [16]byte // receives the first bytes while buf is nil
}

// span locates an argument. Its offsets are relative to reader.start, because fill may move the command within the
// buffer.
type span struct{ from, to int }

// readCommand returns the next command in the buffer, or nil if it is incomplete. The result is valid until the
// next call of any method.
func (r *reader) readCommand() ([][]byte, error) {
	// Find the start of a command. The loop skips empty commands, as Redis does.
	for r.argsLeft == 0 {
		r.start = r.pos
		r.scanned = max(r.scanned, r.pos)
		if r.pos == len(r.buf) {
			return nil, nil
		}

		switch r.buf[r.pos] {
		case '*':
			complete, err := r.readArrayHeader()
			if !complete {
				return nil, err
			}
		case tlsHandshakeByte:
			return nil, protocolError("this port does not use TLS")
		default:
			args, complete, err := r.readInline()
			if !complete || len(args) > 0 {
				return args, err
			}
		}

		// Until the client logs in, return empty commands too, so that the server can slow down a flood of blank lines.
		if r.argsLeft == 0 && r.unauthenticated {
			return [][]byte{}, nil
		}
	}

	for r.argsLeft > 0 {
		complete, err := r.readBulk()
		if !complete {
			return nil, err
		}
	}

	r.args = r.args[:0]
	for _, s := range r.spans {
		r.args = append(r.args, r.buf[r.start+s.from:r.start+s.to])
	}
	return r.args, nil
}

// readArrayHeader reads the line that starts a command and gives its number of arguments, such as "*3". Like the
// other read methods, it returns false if the input is incomplete or invalid.
func (r *reader) readArrayHeader() (complete bool, err error) {
	n, ok, err := r.readLength("invalid multibulk length", "too big mbulk count string")
	if !ok {
		return false, err
	}
	if err := r.checkArgCount(n); err != nil {
		return false, err
	}

	r.argsLeft = int(max(n, 0)) // a null array is an empty command
	r.bulkLen = noLength
	r.spans = r.spans[:0]
	return true, nil
}

func (r *reader) checkArgCount(n int64) error {
	switch {
	case n > maxArgs:
		return protocolError("invalid multibulk length")
	case n > maxUnauthenticatedArgs && r.unauthenticated:
		return protocolError("unauthenticated multibulk length")
	}
	return nil
}

// readBulk reads one argument.
func (r *reader) readBulk() (complete bool, err error) {
	if r.bulkLen == noLength {
		complete, err := r.readBulkHeader()
		if !complete {
			return false, err
		}
	}

	end := r.pos + r.bulkLen
	if len(r.buf) < end+len("\r\n") {
		return false, nil
	}
	if r.buf[end] != '\r' || r.buf[end+1] != '\n' {
		return false, protocolError("expected CRLF after bulk string")
	}

	r.spans = append(r.spans, span{from: r.pos - r.start, to: end - r.start})
	r.pos = end + len("\r\n")
	r.bulkLen = noLength
	r.argsLeft--
	return true, nil
}

// readBulkHeader reads the length of an argument into bulkLen.
func (r *reader) readBulkHeader() (complete bool, err error) {
	if r.pos == len(r.buf) {
		return false, nil
	}
	if r.buf[r.pos] != '$' {
		quoted := strconv.Quote(string(r.buf[r.pos : r.pos+1]))
		return false, protocolError("expected '$', got '" + quoted[1:len(quoted)-1] + "'")
	}
	n, ok, err := r.readLength("invalid bulk length", "too big bulk count string")
	if !ok {
		return false, err
	}

	// The limits apply to the whole command. Compare n with the remaining room, because soFar+n could overflow.
	soFar := int64(r.pos - r.start)
	if n < 0 || n > MaxCommandBytes-soFar {
		return false, protocolError("invalid bulk length")
	}
	if r.unauthenticated && n > maxUnauthenticatedBytes-soFar {
		return false, protocolError("unauthenticated bulk length")
	}

	r.bulkLen = int(n)
	return true, nil
}

// readLength reads a line that consists of a type byte and a number. The caller chooses the errors, because Redis
// words them differently for arrays and for strings.
func (r *reader) readLength(invalid, tooLong protocolError) (n int64, complete bool, err error) {
	line := r.buf[r.pos:]
	end := bytes.IndexByte(line[:min(len(line), maxHeaderBytes)], '\r')
	switch {
	case end < 0 && len(line) >= maxHeaderBytes:
		return 0, false, tooLong
	case end < 0 || end+1 == len(line):
		return 0, false, nil
	}

	n, ok := parseInt(line[1:end])
	if !ok || line[end+1] != '\n' {
		return 0, false, invalid
	}
	r.pos += end + len("\r\n")
	return n, true, nil
}

// fill reads from src once, and appends to the buffer.
func (r *reader) fill(src io.Reader) (int, error) {
	// An idle connection may block here for hours. So it reads its first bytes into the small idleBuf, and takes a
	// buffer from the pool only when they have arrived.
	if r.buf == nil {
		n, err := src.Read(r.idleBuf[:])
		if n > 0 {
			r.buf = append(r.pool.get(), r.idleBuf[:n]...)
		}
		return n, err
	}

	// Make room: move the current command to the front, and double the buffer if it is still full.
	if r.start > 0 {
		r.buf = append(r.buf[:0], r.buf[r.start:]...)
		r.pos -= r.start
		r.scanned -= r.start
		r.start = 0
	}
	if len(r.buf) == cap(r.buf) {
		r.buf = append(make([]byte, 0, 2*cap(r.buf)), r.buf...)
	}

	n, err := src.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	return n, err
}

// empty reports whether all input has been returned as commands.
func (r *reader) empty() bool { return r.argsLeft == 0 && r.pos == len(r.buf) }

// full reports whether the last read has filled the buffer, so that more input is probably waiting.
func (r *reader) full() bool { return r.buf != nil && len(r.buf) == cap(r.buf) }

// commandSize returns the number of bytes of the command that readCommand has just returned.
func (r *reader) commandSize() int { return r.pos - r.start }

// buffered returns the number of bytes from the start of the current command.
func (r *reader) buffered() int { return len(r.buf) - r.start }

// release returns the buffer to the pool, unless it still holds unexecuted input.
func (r *reader) release() {
	if r.empty() {
		r.pool.put(r.buf)
		*r = reader{pool: r.pool, unauthenticated: r.unauthenticated}
	}
}

// shrink releases a buffer that has grown for a large command.
func (r *reader) shrink() {
	if cap(r.buf) > BufferSize {
		r.release()
	}
}

// parseInt parses decimal digits with an optional minus sign. It is on the hot path, where strconv would need a string.
func parseInt(b []byte) (n int64, ok bool) {
	digits, negative := bytes.CutPrefix(b, []byte("-"))
	if len(digits) == 0 {
		return 0, false
	}

	// Count downward, because there is one more negative number than there are positive ones.
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		digit := int64(c - '0')
		if n < math.MinInt64/10 || 10*n < math.MinInt64+digit {
			return 0, false // overflow
		}
		n = 10*n - digit
	}

	if negative {
		return n, true
	}
	return -n, n != math.MinInt64
}
