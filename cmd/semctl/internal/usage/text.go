package usage

import (
	"compress/gzip"
	"compress/zlib"
	"io"
	"strings"
	"sync"
)

const (
	// bytesPerToken is the rule of thumb for English. It is within a factor of 1.5 for code and for Chinese.
	bytesPerToken = 4

	// maxWordBytes tells text from an image, a sound or a file. These travel as base64, which has no spaces.
	maxWordBytes = 256

	// minLineBytes is below the length of the lines into which some encoders break base64.
	minLineBytes = 56

	// maxPromptBytes limits the work for a body, which may be compressed a thousandfold. No model takes that much text.
	maxPromptBytes = 32 << 20
)

// text measures the text in a JSON string. The zero value is ready for use.
type text struct {
	bytes   int64 // of the words that have ended, and of what separates them
	word    int64 // bytes of the current run of base64 characters
	line    int64 // word at the latest line break
	escaped bool  // the previous byte began an escape
	digits  int   // that are still to come in an escape such as \u00e4
}

// scan reads bytes that follow the opening quote of the string. It returns how many come before the closing one.
func (t *text) scan(p []byte) int {
	for i, c := range p {
		switch {
		case t.escaped || t.digits > 0:
			t.scanEscape(c)
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '/' <= c && c <= '9', c == '+', c == '-', c == '_':
			t.word++
		case c == '\\':
			t.escaped = true
		case c == '"':
			t.endWord(0)
			return i
		case c != ' ' || t.word > 0: // indentation takes few tokens
			t.endWord(1)
		}
	}
	return len(p)
}

func (t *text) scanEscape(c byte) {
	isLineBreak := c == 'n' || c == 'r'
	switch {
	case t.digits == 4 && c != '0': // Chinese, for example, which has no spaces, and three bytes in UTF-8
		t.endWord(3)
	case t.digits == 4, c == '/': // a letter, or one of the signs of base64 that some encoders escape
		t.word++
	case t.digits > 0:
	case c == 'u':
		t.digits = 5
	case isLineBreak && t.word > 0 && (t.word == t.line || t.word-t.line >= minLineBytes):
		t.line = t.word
	default:
		t.endWord(1)
	}
	t.escaped = false
	t.digits = max(0, t.digits-1)
}

// endWord counts the current word, unless that is base64, and the bytes that follow it.
func (t *text) endWord(following int64) {
	if t.word <= maxWordBytes {
		t.bytes += t.word
	}
	t.bytes += following
	t.word = 0
	t.line = 0
}

// Prompt estimates the tokens of a request from the text in its JSON body. Any other body has none, such as an upload.
type Prompt struct {
	body    *io.PipeWriter
	scanner Scanner // owned by the goroutine of reading, until that has ended
	reading sync.WaitGroup
}

// NewPrompt returns a Prompt for a body with this Content-Encoding. The caller must close it.
func NewPrompt(encoding string) *Prompt {
	source, body := io.Pipe() // the decompressors only pull
	p := &Prompt{body: body, scanner: Scanner{undecided: true, isRequest: true}}
	p.reading.Go(func() {
		// The text before an error counts. Whether the body is valid is for the upstream to decide.
		if plain, err := decompress(source, encoding); err == nil {
			_, _ = io.CopyN(&p.scanner, plain, maxPromptBytes)
		}
		_, _ = io.Copy(io.Discard, source)
	})
	return p
}

func decompress(body io.Reader, encoding string) (io.Reader, error) {
	switch strings.ToLower(encoding) {
	case "gzip":
		return gzip.NewReader(body)
	case "deflate":
		return zlib.NewReader(body)
	default:
		return body, nil
	}
}

// Write takes the next bytes of the body. It fails only after Close.
func (p *Prompt) Write(body []byte) (int, error) { return p.body.Write(body) }

// Close returns the tokens of what was written. It may be called during a Write.
func (p *Prompt) Close() (tokens int64) {
	_ = p.body.Close() // cannot fail
	p.reading.Wait()
	return p.scanner.textBytes / bytesPerToken
}
