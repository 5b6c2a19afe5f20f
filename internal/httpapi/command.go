package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
)

// A field maps a member of a JSON request to arguments of a SEM command.
type field struct {
	name    string
	keyword string // empty for a required, positional argument
	decode  decoder
}

// A decoder returns the arguments that follow a keyword, or nil to omit the keyword too. Its error describes the
// expected JSON type. Ranges are left to the command.
type decoder func(json.RawMessage) ([]string, error)

func text(raw json.RawMessage) ([]string, error) {
	var s string
	if json.Unmarshal(raw, &s) != nil {
		return nil, errors.New("a string")
	}
	return []string{s}, nil
}

func integer(raw json.RawMessage) ([]string, error) {
	if _, err := strconv.ParseInt(string(raw), 10, 64); err != nil {
		return nil, errors.New("an integer")
	}
	return []string{string(raw)}, nil
}

func boolean(raw json.RawMessage) ([]string, error) {
	switch string(raw) {
	case "true":
		return []string{}, nil
	case "false":
		return nil, nil
	}
	return nil, errors.New("true or false")
}

func rate(raw json.RawMessage) ([]string, error) {
	args, err := arguments(raw, []field{{"permits", "", integer}, {"period_ms", "", integer}})
	if err != nil {
		return nil, errors.New("an object with the integers permits and period_ms")
	}
	return args, nil
}

// arguments translates a JSON object. An empty body counts as an empty object, and null as an absent field.
func arguments(body []byte, fields []field) (args []string, err error) {
	var members map[string]json.RawMessage
	if len(bytes.TrimSpace(body)) > 0 && json.Unmarshal(body, &members) != nil {
		return nil, invalidf("the body must be a valid JSON object")
	}
	for _, f := range fields {
		raw := members[f.name]
		delete(members, f.name)
		if raw == nil || string(raw) == "null" {
			if f.keyword == "" {
				return nil, invalidf("field %q is required", f.name)
			}
			continue
		}
		values, err := f.decode(raw)
		if err != nil {
			return nil, invalidf("field %q must be %v", f.name, err)
		}
		if values != nil && f.keyword != "" {
			args = append(args, f.keyword)
		}
		args = append(args, values...)
	}
	if len(members) > 0 {
		return nil, invalidf("unknown field %.64q", slices.Sorted(maps.Keys(members))[0])
	}
	return args, nil
}

// readBody reads the whole body. Until then, net/http does not notice a disconnect.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if errors.As(err, new(*http.MaxBytesError)) {
		err = fmt.Errorf("it is longer than %d bytes", maxBodyBytes)
	}
	if err != nil {
		return nil, invalidf("cannot read the body: %v", err)
	}
	return body, nil
}
