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

	// maxPromptBytes limits the work for a body, which may be compressed a thousandfold. No model takes that much.
	maxPromptBytes = 256 << 20
)

// text measures the text in a JSON string. The zero value is ready for use.
type text struct {
	bytes   int64 // of the words that have ended, and of one space after each
	word    int64 // bytes of the current run of base64 characters
	escaped bool  // the previous byte began an escape
	digits  int   // that are still to come in an escape such as \u00e4
}

// add handles a byte after the opening quote of a string, and reports whether it is the closing one.
func (t *text) add(c byte) (closes bool) {
	switch {
	case t.digits == 4 && c != '0': // Chinese, for example, which has no spaces, and three bytes in UTF-8
		t.digits--
		t.endWord()
		t.bytes += 3
	case t.digits == 4: // a letter, or the plus sign of base64, which some encoders escape
		t.digits--
		t.word++
	case t.digits > 0:
		t.digits--
	case t.escaped && c == 'u':
		t.escaped = false
		t.digits = 4
	case t.escaped: // encoders break base64 into lines, and escape its slashes
		t.escaped = false
		t.word++
	case c == '\\':
		t.escaped = true
	case c == '"':
		t.endWord()
		return true
	case isBase64(c):
		t.word++
	case c == ' ' && t.word == 0: // indentation takes few tokens
	default:
		t.endWord()
		t.bytes++
	}
	return false
}

func (t *text) endWord() {
	if t.word <= maxWordBytes {
		t.bytes += t.word
	}
	t.word = 0
}

func isBase64(c byte) bool {
	isLetter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '+' || c == '/' || c == '-' || c == '_'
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
