package usage

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"crypto/rand"
	"encoding/base64"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestPromptCountsTextAndNothingElse(t *testing.T) {
	words := strings.Repeat("the ", 1000)
	file := make([]byte, 100_000)
	rand.Read(file)
	encoded := base64.StdEncoding.EncodeToString(file)
	beside := func(value string) string { return `{"a":"` + value + `","b":"` + words + `"}` }

	for name, test := range map[string]struct {
		body   string
		tokens int64
	}{
		"text":                {beside(""), 1000},
		"indented JSON":       {"\n{" + strings.Repeat(" \n", 1000) + beside("")[1:], 1000},
		"indented text":       {beside(strings.Repeat(" ", 4000)), 1000},
		"Chinese":             {beside(strings.Repeat("中", 4000)), 4000},
		"escaped Chinese":     {beside(strings.Repeat(`\u4e2d`, 4000)), 4000},
		"quotes":              {beside(strings.Repeat(`\"an\" `, 1000)), 2000},
		"a table":             {beside(strings.Repeat(`one\ttwo\n`, 1000)), 3000},
		"data URL":            {beside("data:image/png;base64," + encoded), 1000},
		"base64 for URLs":     {beside(base64.URLEncoding.EncodeToString(file)), 1000},
		"base64 in lines":     {beside(regexp.MustCompile(`.{60}`).ReplaceAllString(encoded, `$0\r\n`)), 1000},
		"base64 with escapes": {beside(strings.NewReplacer("/", `\/`, "+", `\u002B`).Replace(encoded)), 1000},
		"array of bytes":      {`{"image":[` + strings.Repeat("137,", 10_000) + `0]}`, 0},
		"form":                {"--boundary\r\n\r\n" + beside(words), 0},
	} {
		for encoding, compress := range map[string]func(io.Writer) io.WriteCloser{
			"":        nil,
			"gzip":    func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) },
			"deflate": func(w io.Writer) io.WriteCloser { return zlib.NewWriter(w) },
		} {
			body := bytes.NewBufferString(test.body)
			if compress != nil {
				body.Reset()
				w := compress(body)
				io.WriteString(w, test.body)
				w.Close()
			}

			prompt := NewPrompt(encoding)
			for piece := range slices.Chunk(body.Bytes(), 7) {
				prompt.Write(piece)
			}
			if got := prompt.Close(); got < test.tokens || got > test.tokens+10 {
				t.Errorf("%s %s: got %d tokens, want %d", name, encoding, got, test.tokens)
			}
		}
	}
}

func TestPromptTakesABodyThatItCannotInflate(t *testing.T) {
	prompt := NewPrompt("gzip")
	defer prompt.Close()
	for range 3 {
		if n, err := io.WriteString(prompt, strings.Repeat("x", 10_000)); n != 10_000 || err != nil {
			t.Fatalf("wrote %d bytes (error: %v)", n, err)
		}
	}
}

func TestEstimateAddsTheOutputOfAStreamToItsPrompt(t *testing.T) {
	const prompt = 1000
	for name, test := range map[string]struct {
		start, event string
		tokens       int64
	}{
		"chat":        {"", `{"id":"chatcmpl-1","choices":[{"delta":{"role":"assistant","content":"the "},"finish_reason":null}]}`, 1100},
		"a tool call": {"", `{"choices":[{"delta":{"tool_calls":[{"type":"function","function":{"arguments":"the "}}]}}]}`, 1100},
		"completions": {"", `{"choices":[{"text":"the ","index":0}],"model":"a long name"}`, 1100},
		"Responses":   {"", `{"type":"response.output_text.delta","delta":"the ","item_id":"msg 1"}`, 1100},
		"its repeats": {"", `{"type":"response.output_item.done","text":"the ","item":{"content":[{"text":"the "}]}}`, 1000},
		"audio":       {"", `{"delta":"` + strings.Repeat("UklG", 100) + `"}`, 1000},
		"Anthropic":   {messageStart, `{"type":"content_block_delta","delta":{"type":"text_delta","text":"the "}}`, 130},
	} {
		s := NewScanner(typeEvents)
		s.Write([]byte(test.start + strings.Repeat("data: "+test.event+"\n\n", 100)))
		if got := s.Estimate(prompt); got != test.tokens {
			t.Errorf("%s: got %d tokens, want %d", name, got, test.tokens)
		}
	}
}
