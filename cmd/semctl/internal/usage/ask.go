package usage

import (
	"bytes"
	"encoding/json"
	"errors"
	"hash/maphash"
	"io"
	"slices"
)

const (
	option = `"stream_options":{"include_usage":true}`

	// MaxGrowth is how many bytes Ask can add to a body.
	MaxGrowth = len(",") + len(option)

	// maxMemberBytes limits the members of a request that Ask decodes. Longer ones, such as the messages, only pass through.
	// White space outside strings does not count, or a caller could hide "stream" with it.
	maxMemberBytes = 1 << 10

	// maxReadBytes limits the edited bytes that Ask holds. The HTTP/2 transport reads up to 512 KiB at once.
	maxReadBytes = 16 << 10
)

// digestSeed is random, so that callers cannot construct two bodies with one digest.
var digestSeed = maphash.MakeSeed() //nolint:gochecknoglobals // never changes

// Request describes a body that lacks the option.
type Request struct {
	Model  string
	Digest uint64 // the same for equal bodies, within one process
}

// Ask returns the JSON body of a request for an OpenAI completion, with stream_options.include_usage set if it streams.
// Without that option, a stream reports no usage. Ask needs little memory, because it edits the body as it is read.
//
// Just before the end of a body that lacks the option, Ask calls allow, and adds the option only if that returns true.
// It may move stream_options to the end, and shorten long white space, in any case.
// It appends spaces until the result has minLength bytes.
func Ask(body io.Reader, minLength int64, allow func(Request) bool) io.Reader {
	a := &asker{body: body, missing: minLength, allow: allow}
	a.digest.SetSeed(digestSeed)
	return a
}

// asker follows the members of the top-level object. A member is a key with its value, and without the comma.
type asker struct {
	body    io.Reader
	allow   func(Request) bool
	missing int64        // bytes until minLength
	out     bytes.Buffer // edited, but not yet read
	err     error        // with which body has ended

	depth    int // open braces and brackets
	inString bool
	escaped  bool // the previous byte of the string began an escape
	closed   bool // the object has ended

	// Invariant: member is empty if tooLong is set, and has at most maxMemberBytes besides its spaces.
	member  []byte // the current one so far, which is held back
	spaces  int    // bytes of member that are white space outside strings
	tooLong bool

	digest  maphash.Hash // of the body, up to the end of the object
	streams bool
	model   string
	options []byte // the member stream_options, which is held back because "stream" can follow it; nil without one
}

func (a *asker) Read(p []byte) (int, error) {
	for a.out.Len() == 0 && a.err == nil && len(p) > 0 {
		var n int
		n, a.err = a.body.Read(p[:min(len(p), maxReadBytes)])
		a.scan(p[:n])
		if a.err != nil {
			a.out.Write(a.member) // the object has no end, which the upstream will report
		}
	}

	if a.out.Len() == 0 && errors.Is(a.err, io.EOF) && a.missing > 0 {
		a.out.Write(bytes.Repeat([]byte(" "), int(min(a.missing, maxMemberBytes))))
	}
	if a.out.Len() == 0 {
		return 0, a.err
	}

	n, _ := a.out.Read(p) // it is not empty
	a.missing -= int64(n)
	return n, nil
}

// scan advances in the body.
func (a *asker) scan(p []byte) {
	start := 0 // of the bytes that are not yet passed on
	for i := 0; i < len(p) && !a.closed; i++ {
		switch c := p[i]; {
		case a.inString:
			a.inString = c != '"' || a.escaped
			a.escaped = c == '\\' && !a.escaped
		case c == '"':
			a.inString = true
		case a.depth > 0 && isSpace(c):
			a.extendMember(p[start:i])
			a.addSpace(c)
			start = i + 1
		case a.depth == 0 && c == '{':
			a.depth++
			a.out.Write(p[start : i+1])
			start = i + 1
		case a.depth == 1 && (c == ',' || c == '}'):
			a.extendMember(p[start:i])
			if c == '}' {
				_, _ = a.digest.Write(p[:i]) // it cannot fail
			}
			a.endMember(c)
			start = i + 1
		case c == '{' || c == '[':
			a.depth++
		case (c == '}' || c == ']') && a.depth > 1:
			a.depth--
		}
	}

	if !a.closed {
		_, _ = a.digest.Write(p) // it cannot fail
	}
	if a.depth == 0 || a.closed {
		a.out.Write(p[start:])
		return
	}
	a.extendMember(p[start:])
}

func (a *asker) extendMember(p []byte) {
	if !a.tooLong && len(a.member)-a.spaces+len(p) <= maxMemberBytes {
		a.member = append(a.member, p...)
		return
	}
	a.out.Write(a.member)
	a.out.Write(p)
	a.member = a.member[:0]
	a.spaces = 0
	a.tooLong = true
}

// addSpace handles white space outside strings. To limit the memory, a member that has much keeps only one byte of each
// further run, which still separates the tokens.
func (a *asker) addSpace(c byte) {
	switch {
	case a.tooLong:
		a.out.WriteByte(c)
	case a.spaces < maxMemberBytes || !isSpace(a.member[len(a.member)-1]):
		a.member = append(a.member, c)
		a.spaces++
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// endMember handles the comma or the brace that follows a member.
func (a *asker) endMember(delimiter byte) {
	key, value := decodeMember(a.member)
	switch key {
	case "stream":
		a.streams = string(value) == "true" // with another value, the request may be for an API that only has a similar path
	case "model":
		a.model = string(value)
	case "stream_options":
		a.options = bytes.Clone(a.member)
	}

	isHeld := key == "stream_options"
	if !isHeld {
		a.out.Write(a.member)
	}
	a.member = a.member[:0]
	a.spaces = 0
	a.tooLong = false

	if delimiter == ',' {
		if !isHeld {
			a.out.WriteByte(',')
		}
		return
	}

	options := a.finalOptions()
	if options != nil && !isHeld {
		a.out.WriteByte(',')
	}
	a.out.Write(options)
	a.out.WriteByte('}')
	a.closed = true
}

// finalOptions returns the member stream_options as the upstream gets it, or nil.
func (a *asker) finalOptions() []byte {
	if !a.streams {
		return a.options
	}
	edited := withOption(a.options)
	if edited == nil || !a.allow(Request{Model: a.model, Digest: a.digest.Sum64()}) {
		return a.options
	}
	return edited
}

// withOption returns the member stream_options with include_usage. It returns nil if the member has that already, or is
// invalid.
func withOption(member []byte) []byte {
	var options map[string]json.RawMessage
	if member != nil {
		_, value := decodeMember(member)
		if err := json.Unmarshal(value, &options); err != nil {
			return nil
		}
	}
	if len(options) == 0 {
		return []byte(option)
	}
	if string(options["include_usage"]) == "true" {
		return nil
	}

	options["include_usage"] = json.RawMessage("true")
	value, _ := json.Marshal(options) // all values have just been decoded
	edited := slices.Concat([]byte(`"stream_options":`), value)
	if len(edited) > len(member)+MaxGrowth {
		return nil // Marshal has escaped many characters, which no real option has
	}
	return edited
}

// decodeMember returns the key and the value of a member. The key is empty if the member is invalid.
func decodeMember(member []byte) (string, json.RawMessage) {
	// A struct would also match keys in another case, which the upstream ignores.
	var object map[string]json.RawMessage
	if err := json.Unmarshal(slices.Concat([]byte("{"), member, []byte("}")), &object); err != nil {
		return "", nil
	}
	for key, value := range object {
		return key, value
	}
	return "", nil
}
