package server

import (
	"bytes"
	"strconv"
	"strings"
)

// whitespace separates the words of an inline command.
const whitespace = " \t\n\v\f\r"

// readInline reads a command that is a line of words, as typed into telnet. A blank line has no args.
func (r *reader) readInline() (args [][]byte, ok bool, err error) {
	tail, _, complete := bytes.Cut(r.buf[r.scanned:], []byte("\n"))
	r.scanned += len(tail)
	line := r.buf[r.start:r.scanned]
	if len(line) > maxInlineBytes || len(line) > maxUnauthenticatedBytes && r.unauthenticated {
		return nil, false, protocolError("too big inline request")
	}
	if !complete {
		return nil, false, nil
	}
	r.pos = r.scanned + 1

	for {
		if line = bytes.TrimLeft(line, whitespace); len(line) == 0 {
			break
		}
		var word []byte
		if word, line, ok = cutWord(line); !ok {
			return nil, false, protocolError("unbalanced quotes in request")
		}
		args = append(args, word)
		if err := r.checkArgCount(int64(len(args))); err != nil {
			return nil, false, err
		}
	}
	// Prevent cross-protocol scripting: a web page could make a browser send commands in an HTTP body.
	if len(args) > 0 && (bytes.EqualFold(args[0], []byte("POST")) || bytes.EqualFold(args[0], []byte("Host:"))) {
		return nil, false, protocolError("this is not an HTTP server")
	}
	return args, true, nil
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
	word, quote, rest := bytes.Clone(line[:i]), line[i], line[i+1:]
	for len(rest) > 0 {
		if rest[0] == quote {
			return word, rest[1:], len(rest) == 1 || isSpace(rest[1])
		}
		c, size := unescape(rest, quote)
		word, rest = append(word, c), rest[size:]
	}
	return nil, nil, false
}

// unescape decodes the first byte of quoted text. Double quotes allow \xHH, \n, \r, \t, \b and \a. Single quotes
// only allow \'.
func unescape(s []byte, quote byte) (c byte, size int) {
	if s[0] != '\\' || len(s) == 1 || quote == '\'' && s[1] != '\'' {
		return s[0], 1
	}
	if s[1] == 'x' && len(s) >= 4 {
		if n, err := strconv.ParseUint(string(s[2:4]), 16, 8); err == nil {
			return byte(n), 4
		}
	}
	if i := strings.IndexByte("nrtba", s[1]); i >= 0 {
		return "\n\r\t\b\a"[i], 2
	}
	return s[1], 2
}

func isSpace(c byte) bool { return strings.IndexByte(whitespace, c) >= 0 }
