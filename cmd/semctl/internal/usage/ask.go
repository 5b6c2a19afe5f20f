package usage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
)

// Edit sets stream_options.include_usage in the JSON body of a request for an OpenAI completion. Without that option, a stream
// reports no usage.
type Edit struct {
	Model string // as the request names it

	start, end int64 // of the bytes that text replaces
	text       []byte
}

// Growth returns how many bytes the edit adds. It can be negative.
func (e *Edit) Growth() int64 { return int64(len(e.text)) - (e.end - e.start) }

// Apply returns the edited body.
func (e *Edit) Apply(body io.Reader) io.Reader {
	replaced := skipper{io.LimitReader(body, e.end-e.start)}
	return io.MultiReader(io.LimitReader(body, e.start), bytes.NewReader(e.text), replaced, body)
}

// skipper discards all that it reads.
type skipper struct{ io.Reader }

func (s skipper) Read([]byte) (int, error) {
	_, err := io.Copy(io.Discard, s.Reader)
	return 0, cmp.Or(err, io.EOF)
}

// Ask returns the edit for a body. It is nil if the request does not stream, has the option already, or is invalid.
func Ask(body io.Reader) *Edit {
	// The upstream decides what it accepts. Most take the last of two members with one name.
	decoder := jsontext.NewDecoder(body, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if first, err := decoder.ReadToken(); err != nil || first.Kind() != '{' {
		return nil
	}

	var edit Edit
	var streams bool
	for decoder.PeekKind() != '}' {
		name, err := decoder.ReadToken()
		if err != nil {
			return nil
		}
		key := name.String() // the next read invalidates name
		value, err := decoder.ReadValue()
		if err != nil {
			return nil
		}

		switch key {
		case "stream":
			streams = value.Kind() == 't' // with another value, the request may be for an API that only has a similar path
		case "model":
			edit.Model = string(value)
		case "stream_options":
			edit.end = decoder.InputOffset()
			edit.start = edit.end - int64(len(value))
			edit.text = withUsage(value)
		}
	}

	if edit.end == 0 {
		edit.end = decoder.InputOffset() // of the last member
		edit.start = edit.end
		edit.text = []byte(`,"stream_options":{"include_usage":true}`)
	}
	if !streams || edit.text == nil {
		return nil
	}
	return &edit
}

// withUsage returns the value of stream_options with include_usage. It returns nil if that is set already, or the value is
// invalid.
func withUsage(value []byte) []byte {
	var options map[string]json.RawMessage
	if err := json.Unmarshal(value, &options); err != nil || string(options["include_usage"]) == "true" {
		return nil
	}
	if options == nil {
		options = map[string]json.RawMessage{}
	}
	options["include_usage"] = json.RawMessage("true")
	edited, _ := json.Marshal(options) // all values have just been decoded
	return edited
}
