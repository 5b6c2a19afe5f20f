package stream

import (
	"bytes"
	"strconv"
	"strings"
)

// whitespace separates the words of an inline command.
const whitespace = " \t\n\v\f\r"

// readInline reads a command that is a line of words, as typed into telnet. A blank line is complete, but has no args.
func (r *reader) readInline() (args [][]byte, complete bool, err error) {
	tail, _, complete := bytes.Cut(r.buf[r.scanned:], []byte("\n"))
	r.scanned += len(tail)
	line := r.buf[r.start:r.scanned]

	limit := maxInlineBytes
	if r.unauthenticated {
		limit = maxUnauthenticatedBytes
	}
	if len(line) > limit {
		return nil, false, protocolError("too big inline request")
	}
	if !complete {
		return nil, false, nil
	}
	r.pos = r.scanned + len("\n")

	for {
		line = bytes.TrimLeft(line, whitespace)
		if len(line) == 0 {
			break
		}

		word, rest, ok := cutWord(line)
		if !ok {
			return nil, false, protocolError("unbalanced quotes in request")
		}
		args = append(args, word)
		if err := r.checkArgCount(int64(len(args))); err != nil {
			return nil, false, err
		}
		line = rest
	}

	// Prevent cross-protocol scripting: a web page could make a browser send commands in an HTTP body.
	if len(args) > 0 && looksLikeHTTP(args[0]) {
		return nil, false, protocolError("this is not an HTTP server")
	}
	return args, true, nil
}

// looksLikeHTTP reports whether a line's first word is one that a browser sends before the body of a request.
func looksLikeHTTP(word []byte) bool {
	return bytes.EqualFold(word, []byte("POST")) || bytes.EqualFold(word, []byte("Host:"))
}

// cutWord splits off the first word, with Redis's quoting rules. A closing quote must end the word.
func cutWord(line []byte) (word, rest []byte, ok bool) {
	i := bytes.IndexAny(line, whitespace+`"'`)
	if i < 0 {
		return line, nil, true
	}
	if isSpace(line[i]) {
		return line[:i], line[i:], true
	}

	// The word has a quoted part. It needs its own memory, because escapes change its bytes.
	word = bytes.Clone(line[:i])
	quote := line[i]
	rest = line[i+1:]
	for len(rest) > 0 {
		if rest[0] == quote {
			rest = rest[1:]
			return word, rest, len(rest) == 0 || isSpace(rest[0])
		}

		c, size := unescape(rest, quote)
		word = append(word, c)
		rest = rest[size:]
	}
	return nil, nil, false
}

// unescape decodes the first character or escape sequence of quoted text, and returns its byte and the size of its
// encoding. Double quotes allow \xHH, \n, \r, \t, \b and \a. Single quotes only allow \'.
func unescape(s []byte, quote byte) (c byte, size int) {
	if s[0] != '\\' || len(s) == 1 {
		return s[0], 1
	}
	if quote == '\'' && s[1] != '\'' {
		return s[0], 1
	}

	switch s[1] {
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'b':
		return '\b', 2
	case 'a':
		return '\a', 2
	case 'x':
		if len(s) < 4 {
			break
		}
		if n, err := strconv.ParseUint(string(s[2:4]), 16, 8); err == nil {
			return byte(n), 4
		}
	}
	return s[1], 2
}

func isSpace(c byte) bool { return strings.IndexByte(whitespace, c) >= 0 }
