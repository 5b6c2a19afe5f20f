// Package usage finds the tokens that a language model's server reports in a response. It knows these places:
//
//	usage            a whole response, the last chunk of OpenAI's chat streams, and Anthropic's event message_delta
//	response.usage   the last event of a stream of OpenAI's Responses API
//	message.usage    Anthropic's event message_start, which has the size of the prompt
//
// A "usage" in any other place does not count, because a caller can put it there, for example in the input of a tool.
//
// encoding/json would keep a whole response in memory, and embeddings or images take megabytes. So a Scanner follows only
// the strings and braces, and decodes nothing but the usage.
//
// OpenAI's chat streams report a usage only on request. [Ask] adds that to a request, and [Hide] removes its effect from the
// response. If a call reports no usage all the same, a [Prompt] and the Scanner estimate it from the size of its text.
package usage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"mime"
	"strings"
)

const (
	// maxObjectBytes limits a usage object, and so the memory of a Scanner. Real ones have a few hundred bytes for
	// each iteration, and a call with tools can have a hundred of those.
	maxObjectBytes = 128 << 10

	// maxKeyBytes is how much of a string a Scanner keeps. It exceeds the length of every key that it looks for.
	maxKeyBytes = 24
)

// Scanner finds the usage in the body of one response. It is not safe for concurrent use.
type Scanner struct {
	isRequest bool // all strings are text, and not only the output in a stream
	byLines   bool // one JSON document per line, as in server-sent events
	isStream  bool // the Content-Type says so, or such a line has appeared
	undecided bool // the body may be JSON or a stream, and only white space so far
	document  document
	textBytes int64

	// The counts in a stream are cumulative, and an event may omit some. So these are the highest so far.
	input, output, total int64
	final                bool
}

// document is the position of a Scanner in a JSON document. The zero value is the position before a document.
type document struct {
	depth    int // open braces
	inString bool
	text     text // of that string

	isOutput bool // the current value is text that a stream has generated

	key    [maxKeyBytes]byte // the start of the latest string, which is the key if a brace follows
	keyLen int
	member string // the current key of the top-level object

	// Invariant: object is empty unless objectDepth is positive, and has at most maxObjectBytes.
	objectDepth int    // the depth inside the usage object that is open, or 0
	object      []byte // that object so far
}

// NewScanner returns a Scanner for a response with this Content-Type, or nil if it is neither JSON nor a stream of events.
func NewScanner(contentType string) *Scanner {
	mediaType, _, _ := mime.ParseMediaType(contentType) // empty if it is invalid
	switch {
	case mediaType == "", mediaType == "text/plain": // a gateway gives this type to a stream that has none
		return &Scanner{undecided: true}
	case mediaType == "text/event-stream", mediaType == "application/x-ndjson", strings.HasSuffix(mediaType, ".eventstream"):
		return &Scanner{byLines: true, isStream: true}
	case strings.HasSuffix(mediaType, "json"):
		return &Scanner{}
	default:
		return nil
	}
}

// IsStream reports whether the response is a stream of events.
func (s *Scanner) IsStream() bool { return s.isStream }

// Tokens returns the tokens of the prompt, cached or not, and of the output. It returns 0 if no usage has appeared. Unless
// final is set, the stream has reported only its beginning, and the result is a lower bound.
func (s *Scanner) Tokens() (tokens int64, final bool) {
	return max(s.total, s.input+s.output), s.final
}

// Estimate returns the tokens of a call without a final usage. prompt counts only if the stream has not reported that part.
func (s *Scanner) Estimate(prompt int64) int64 {
	return max(s.total, cmp.Or(s.input, prompt)+max(s.output, s.textBytes/bytesPerToken))
}

// Write takes the next bytes of the body, which may be split anywhere. It never fails.
func (s *Scanner) Write(p []byte) (int, error) {
	if start := bytes.TrimLeft(p, " \t\r\n\ufeff"); s.undecided && len(start) > 0 {
		s.undecided = false
		s.byLines = start[0] != '{' && start[0] != '['
	}

	switch {
	case !s.byLines:
		s.scanJSON(p)
	case !s.isRequest:
		for line := range bytes.Lines(p) {
			s.scanJSON(line)
			if line[len(line)-1] == '\n' {
				s.document = document{} // a line that is not JSON must not confuse the next one
			}
		}
	}
	return len(p), nil
}

// scanJSON advances in the document. It ignores what is outside of all braces, such as "data:".
func (s *Scanner) scanJSON(p []byte) {
	d := &s.document
	for len(p) > 0 {
		if d.inString {
			p = p[s.scanString(p):]
			continue
		}
		d.keep(p[:1])
		c := p[0]
		p = p[1:]

		switch {
		case c == ':':
			d.beginValue()
		case c == '"' && d.depth > 0:
			d.inString = true
			d.text = text{}
			d.keyLen = 0
		case c == '[' || c == ',':
			d.keyLen = 0 // a brace that follows is an element of an array, and has no key
			d.isOutput = false
		case c == '{':
			s.isStream = s.byLines
			d.open()
		case c == '}' && d.depth > 0:
			s.closeObject()
		}
	}
}

// keep adds bytes to the usage object, if one is open, and gives up on one that is too long.
func (d *document) keep(p []byte) {
	if len(d.object)+len(p) > maxObjectBytes {
		d.dropObject()
	}
	if d.objectDepth > 0 {
		d.object = append(d.object, p...)
	}
}

func (d *document) dropObject() {
	d.objectDepth = 0
	d.object = d.object[:0]
}

// scanString reads up to the end of the current string, and returns the number of bytes.
func (s *Scanner) scanString(p []byte) int {
	d := &s.document
	n := d.text.scan(p)
	d.keyLen += copy(d.key[d.keyLen:], p[:n])
	if n < len(p) {
		n++ // the closing quote
		d.inString = false
		if s.isRequest || (s.isStream && d.isOutput) {
			s.textBytes += d.text.bytes
		}
	}
	d.keep(p[:n])
	return n
}

// beginValue handles the colon after a key. Other members of an event repeat the output, or have none.
func (d *document) beginValue() {
	key := d.key[:d.keyLen]
	if d.depth == 1 {
		d.member = string(key)
	}

	switch string(key) {
	case "content", "text", "delta", "thinking", "reasoning", "reasoning_content", "arguments", "partial_json":
		d.isOutput = d.member == "choices" || d.member == "delta"
	}
}

// open handles an opening brace.
func (d *document) open() {
	key := d.key[:d.keyLen]
	d.keyLen = 0
	d.isOutput = false
	d.depth++

	knownPlace := d.depth == 2 || (d.depth == 3 && (d.member == "message" || d.member == "response"))
	if knownPlace && string(key) == "usage" {
		d.objectDepth = d.depth
		d.object = append(d.object, '{')
	}
}

// closeObject handles a closing brace.
func (s *Scanner) closeObject() {
	d := &s.document
	if d.depth == d.objectDepth {
		s.record(d.object, d.member != "message")
		d.dropObject()
	}
	d.depth--
}

// counts are the numbers in a usage object, or in one of its iterations. With uint32, a negative or absurd count is an error,
// and no sum overflows.
type counts struct {
	Prompt     uint32 `json:"prompt_tokens"`
	Completion uint32 `json:"completion_tokens"`
	Input      uint32 `json:"input_tokens"`
	Output     uint32 `json:"output_tokens"`
	Total      uint32 `json:"total_tokens"`

	// OpenAI includes the cached tokens in those of the prompt, but Anthropic counts them apart.
	CacheWrite uint32 `json:"cache_creation_input_tokens"`
	CacheRead  uint32 `json:"cache_read_input_tokens"`
}

// tokens returns those of the prompt and of the output.
func (c counts) tokens() (input, output int64) {
	// Gateways that translate between the APIs send a count under both its names, so it must not be added twice.
	input = max(int64(c.Prompt), int64(c.Input)+int64(c.CacheWrite)+int64(c.CacheRead))
	output = int64(max(c.Completion, c.Output))
	return input, output
}

// record adds the counts of a usage object.
func (s *Scanner) record(object []byte, final bool) {
	var usage struct {
		counts
		Iterations json.RawMessage `json:"iterations"`
	}
	if err := json.Unmarshal(object, &usage); err != nil {
		return
	}

	input, output := usage.tokens()
	total := max(int64(usage.Total), sumIterations(usage.Iterations))
	if input+output+total == 0 {
		return // a placeholder, or another unit such as seconds
	}

	s.input = max(s.input, input)
	s.output = max(s.output, output)
	s.total = max(s.total, total)
	s.final = s.final || final
}

// sumIterations returns the tokens of all steps of a call to Anthropic, or 0 if list is not a list of those. Anthropic bills
// every step, but leaves some out of the other counts, such as a compaction.
func sumIterations(list json.RawMessage) int64 {
	var iterations []counts
	if err := json.Unmarshal(list, &iterations); err != nil {
		return 0
	}

	var sum int64
	for _, iteration := range iterations {
		input, output := iteration.tokens()
		sum += input + output
	}
	return sum
}
