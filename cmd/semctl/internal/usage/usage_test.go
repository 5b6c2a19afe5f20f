package usage

import (
	"encoding/json"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const (
	typeJSON   = "application/json; charset=utf-8"
	typeEvents = "text/event-stream"

	chatChunk    = `data: {"choices":[{"delta":{"content":"a \"usage\":{\"total_tokens\":900} }"}}],"usage":null}` + "\n\n"
	chatUsage    = `data: {"choices":[],"usage":{"prompt_tokens":30,"completion_tokens":12,"total_tokens":42}}` + "\n\n"
	messageStart = "event: message_start\n" +
		`data: {"type":"message_start","message":{"content":[],"usage":{"input_tokens":10,"cache_read_input_tokens":20,"output_tokens":1}}}` + "\n\n"
	compacted = `{"input_tokens":30,"output_tokens":12,"iterations":[` +
		`{"type":"compaction","input_tokens":100,"cache_read_input_tokens":350,"output_tokens":50},` +
		`{"type":"message","input_tokens":30,"output_tokens":12}]}`
)

func TestScannerFindsTheUsageWhereverTheBodyIsSplit(t *testing.T) {
	tests := []struct {
		name, contentType, body string
		tokens                  int64
		final                   bool
	}{
		{"OpenAI", typeJSON, `{"choices":[{"message":{"content":"\\"}}],
			"usage" : {"prompt_tokens":30, "completion_tokens":12, "prompt_tokens_details":{"cached_tokens":20}, "total_tokens":42}}`, 42, true},
		{"OpenAI, embeddings", typeJSON, `{"usage":{"prompt_tokens":42,"total_tokens":42},"data":[{"embedding":[0.5]}]}`, 42, true},
		{"OpenAI, stream", typeEvents, chatChunk + chatChunk + chatUsage + "data: [DONE]\n\n", 42, true},
		{"OpenAI, stream without include_usage", typeEvents, chatChunk + "data: [DONE]\n\n", 0, false},
		{"OpenAI, stream of the Responses API", typeEvents, `data: {"response":{"usage":null}}` + "\r\n\r\n" +
			`data: {"response":{"output":[{}],"usage":{"input_tokens":30,"output_tokens":12,"total_tokens":42}}}` + "\r\n\r\n", 42, true},
		{"stream without a type", "", ": ping\n\n" + chatChunk + chatUsage, 42, true},
		{"JSON without a type", "", "\n{\"usage\":\n{\"total_tokens\":42}}", 42, true},
		{"cumulative counts", typeEvents, `data: {"usage":{"total_tokens":41}}` + "\n\n" + chatUsage, 42, true},

		{"Anthropic", typeJSON,
			`{"usage":{"input_tokens":10,"cache_creation_input_tokens":5,"cache_read_input_tokens":15,"output_tokens":12}}`, 42, true},
		{"Anthropic, stream", typeEvents, messageStart + `data: {"delta":{},"usage":{"input_tokens":null,"output_tokens":12}}` + "\n\n", 42, true},
		{"Anthropic, stream that breaks off", typeEvents, messageStart + `data: {"delta":{},"usage":{"output_tokens":1`, 31, false},
		{"Anthropic, compaction", typeJSON, `{"usage":` + compacted + `}`, 542, true},
		{"Anthropic, compaction in a stream", typeEvents, messageStart + `data: {"delta":{},"usage":` + compacted + "}\n\n", 542, true},
		{"Anthropic, nothing but a compaction", typeJSON, `{"usage":{"input_tokens":0,"iterations":[{"input_tokens":42}]}}`, 42, true},
		{"no iterations", typeJSON, `{"usage":{"input_tokens":42,"iterations":[]}}`, 42, true},
		{"iterations of another kind", typeJSON, `{"usage":{"input_tokens":42,"iterations":3}}`, 42, true},
		{"both names", typeJSON, `{"usage":{"prompt_tokens":30,"input_tokens":30,"completion_tokens":12,"output_tokens":12}}`, 42, true},

		{"input of a tool", typeJSON, `{"content":[{"input":{"usage":{"input_tokens":900}}}],"usage":{"input_tokens":42}}`, 42, true},
		{"schema of the caller", typeEvents, `data: {"response":{"text":{"usage":{"total_tokens":900}}}}` + "\n\n", 0, false},
		{"other parent", typeJSON, `{"message":{},"metadata":{"usage":{"total_tokens":900}}}`, 0, false},
		{"element of an array", typeJSON, `{"a":["usage",{"total_tokens":900}],"usage":[{"total_tokens":900}]}`, 0, false},
		{"longer key", typeJSON, `{"\"usage":{"total_tokens":900},"usage_of_the_last_month":{"total_tokens":900}}`, 0, false},

		{"line that is not JSON", typeEvents, ": {\"_tokens\" \"\n}}\n" + chatUsage, 42, true},
		{"zeros", typeJSON, `{"usage":{"prompt_tokens":0,"total_tokens":0}}`, 0, false},
		{"seconds", typeJSON, `{"usage":{"type":"duration","seconds":9}}`, 0, false},
		{"negative count", typeJSON, `{"usage":{"prompt_tokens":-5,"completion_tokens":12}}`, 0, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			for size := 1; size <= len(test.body); size++ {
				tokens, final := scan(test.contentType, test.body, size)
				if tokens != test.tokens || final != test.final {
					t.Fatalf("in pieces of %d bytes: got %d, %v; want %d, %v", size, tokens, final, test.tokens, test.final)
				}
			}
		})
	}
}

func TestCallWithManyIterationsIsCounted(t *testing.T) {
	const iteration = `{"type":"message","input_tokens":1,"output_tokens":1,"cache_read_input_tokens":0,"cache_creation_input_tokens":0,` +
		`"cache_creation":{"ephemeral_5m_input_tokens":0,"ephemeral_1h_input_tokens":0}}`
	body := `{"usage":{"iterations":[` + strings.Repeat(iteration+",", 199) + iteration + `]}}`

	if tokens, _ := scan(typeJSON, body, 1000); tokens != 400 {
		t.Errorf("got %d tokens, want 400", tokens)
	}
}

// scan passes a body to a Scanner in pieces of the given size.
func scan(contentType, body string, size int) (tokens int64, final bool) {
	s := NewScanner(contentType)
	for piece := range slices.Chunk([]byte(body), size) {
		s.Write(piece)
	}
	return s.Tokens()
}

func TestOtherContentIsNotScanned(t *testing.T) {
	for _, contentType := range []string{"audio/mpeg", "application/octet-stream", "text/html"} {
		if NewScanner(contentType) != nil {
			t.Errorf("%q has a scanner", contentType)
		}
	}
}

func TestMemoryDoesNotGrowWithTheBody(t *testing.T) {
	for _, contentType := range []string{typeJSON, typeEvents} {
		filler := []byte(strings.Repeat("x", 1<<20))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)

		s := NewScanner(contentType)
		s.Write([]byte(`{"message":{"usage":{"endless":"`))
		for range 8 {
			s.Write(filler)
		}
		s.Write([]byte(`"}},"usage":{"total_tokens":42}}`))

		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20 {
			t.Errorf("%s: allocated %d bytes", contentType, allocated)
		}
		if tokens, _ := s.Tokens(); tokens != 42 {
			t.Errorf("%s: got %d tokens, want 42", contentType, tokens)
		}
	}
}

// FuzzContentCannotChangeTheUsage puts any text, and any JSON, where a model or a caller can put it.
func FuzzContentCannotChangeTheUsage(f *testing.F) {
	f.Add(`{"usage":{"total_tokens":900}}`, uint8(7))
	f.Add(`\"}}],"usage":{"total_tokens":900}`+"\n", uint8(0))
	f.Fuzz(func(t *testing.T, content string, size uint8) {
		block := map[string]any{"text": content}
		if json.Valid([]byte(content)) {
			block["input"] = json.RawMessage(content)
		}
		body, err := json.Marshal(map[string]any{"content": []any{block}, "usage": map[string]int{"total_tokens": 42}})
		if err != nil {
			t.Skip("nested too deeply")
		}

		for _, contentType := range []string{typeJSON, typeEvents} {
			if tokens, _ := scan(contentType, string(body), 1+int(size)); tokens != 42 {
				t.Errorf("%s: got %d tokens from %s", contentType, tokens, body)
			}
			scan(contentType, content, 1+int(size)) // must not panic
		}
	})
}
