package httpapi

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A field maps a member of a JSON body to arguments of a SEM command. This package checks only the type of the value.
// The command checks its range.
type field struct {
	name    string // the member's name in JSON
	keyword string // the command's option, such as "LEASE", or the constant positional
	kind    kind
}

// positional marks a field that becomes a positional argument, without an option name before it. Such a field is
// required, unless its kind is optionalInteger.
const positional = ""

// kind is the JSON type of a field.
type kind int

const (
	text    kind = iota // a string
	integer             // a whole number
	boolean             // true sends the keyword alone, and false omits it
	// optionalInteger is a positional integer that the command does not require.
	optionalInteger
	// secondInteger is the second argument of the previous field's option, such as ms in "RATE n ms". A body must have
	// both fields or neither.
	secondInteger
	// suboption is an integer whose keyword belongs to the option of the two previous fields, such as BURST after
	// "RATE n ms". A body can have it only together with that option. Otherwise it would attach itself to an earlier one.
	suboption
)

// arguments translates a JSON object to the arguments of a command, in the order of fields. An empty body counts as an
// empty object, and null as an absent member.
func arguments(body []byte, fields []field) ([]string, error) {
	members, err := parseObject(body, fields)
	if err != nil {
		return nil, err
	}

	var args []string
	for i, f := range fields {
		value, given := members[f.name]
		if f.kind == secondInteger {
			first := fields[i-1].name
			if _, firstGiven := members[first]; given != firstGiven {
				return nil, invalidf("fields %q and %q must be given together", first, f.name)
			}
		}
		if f.kind == suboption && given {
			first := fields[i-2].name
			second := fields[i-1].name
			if _, optionGiven := members[first]; !optionGiven {
				return nil, invalidf("field %q needs %q and %q", f.name, first, second)
			}
		}
		if !given && f.keyword == positional && f.kind != optionalInteger {
			return nil, invalidf("field %q is required", f.name)
		}
		if !given {
			continue
		}

		words, err := f.translate(value)
		if err != nil {
			return nil, err
		}
		args = append(args, words...)
	}
	return args, nil
}

// parseObject returns the members of a JSON object that are not null. It rejects those that are not in fields.
func parseObject(body []byte, fields []field) (map[string]jsontext.Value, error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, nil
	}

	// The decoder rejects a repeated name, of which a proxy that checks the request might use the other value. It also rejects
	// invalid Unicode. If that became U+FFFD, two holders with different IDs would share one permit.
	var members map[string]jsontext.Value
	err := json.Unmarshal(body, &members)
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	if isSyntax && errors.Is(err, jsontext.ErrDuplicateName) {
		return nil, invalidf("field %.64q is given twice", syntax.JSONPointer.LastToken())
	}
	if isSyntax && jsontext.Value(body).IsValid(jsontext.AllowInvalidUTF8(true)) {
		return nil, invalidf("field %.64q must be valid UTF-8, without unpaired surrogates", syntax.JSONPointer.LastToken())
	}
	if err != nil {
		return nil, invalidf("the body must be a valid JSON object")
	}

	known := make([]string, len(fields))
	for i, f := range fields {
		known[i] = f.name
	}

	// Sorted, so that the same request always gets the same error.
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !slices.Contains(known, name) {
			return nil, invalidf("unknown field %.64q; the fields are: %s", name, strings.Join(known, ", "))
		}
		if string(members[name]) == "null" {
			delete(members, name)
		}
	}
	return members, nil
}

// translate returns the words that stand for value in a command.
func (f field) translate(value jsontext.Value) ([]string, error) {
	argument := string(value)
	switch f.kind {
	case boolean:
		if argument == "true" {
			return []string{f.keyword}, nil
		}
		if argument == "false" {
			return nil, nil
		}
		return nil, invalidf("field %q must be true or false", f.name)
	case text:
		if err := json.Unmarshal(value, &argument); err != nil {
			return nil, invalidf("field %q must be a string", f.name)
		}
	case integer, optionalInteger, secondInteger, suboption:
		if _, err := strconv.ParseInt(argument, 10, 64); err != nil {
			return nil, invalidf("field %q must be an integer", f.name)
		}
	}

	if f.keyword == positional || f.kind == secondInteger {
		return []string{argument}, nil
	}
	return []string{f.keyword, argument}, nil
}
