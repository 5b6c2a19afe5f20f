package usage

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"net"
)

// Ask sets stream_options.include_usage in the JSON body of a request for an OpenAI completion. Without that option, a stream
// reports no usage. The result shares its memory with body, and is nil if the request does not stream, has the option
// already, or is invalid.
func Ask(body []byte) (edited net.Buffers, model string) {
	// The upstream decides what it accepts. Most take the last of two members with one name.
	decoder := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if first, err := decoder.ReadToken(); err != nil || first.Kind() != '{' {
		return nil, ""
	}

	var streams bool
	var optionsStart, optionsEnd int // of the value of stream_options; 0 without one
	for decoder.PeekKind() != '}' {
		name, err := decoder.ReadToken()
		if err != nil {
			return nil, ""
		}
		key := name.String() // the next read invalidates name
		value, err := decoder.ReadValue()
		if err != nil {
			return nil, ""
		}

		switch key {
		case "stream":
			streams = value.Kind() == 't' // with another value, the request may be for an API that only has a similar path
		case "model":
			model = string(value)
		case "stream_options":
			optionsEnd = int(decoder.InputOffset())
			optionsStart = optionsEnd - len(value)
		}
	}

	if !streams {
		return nil, ""
	}
	if optionsEnd == 0 {
		end := decoder.InputOffset() // of the last member
		return net.Buffers{body[:end], []byte(`,"stream_options":{"include_usage":true}`), body[end:]}, model
	}
	options := withUsage(body[optionsStart:optionsEnd])
	if options == nil {
		return nil, ""
	}
	return net.Buffers{body[:optionsStart], options, body[optionsEnd:]}, model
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
