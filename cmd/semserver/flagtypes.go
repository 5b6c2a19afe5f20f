package main

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/cmd/internal/semfile"
)

// flagValue is a pflag.Value with its own placeholder in --help, and with errors that show the expected syntax.
type flagValue struct {
	placeholder string
	defaultText string
	repeatable  bool
	nonEmpty    bool // an empty variable counts as unset, and any other empty value is an error
	set         func(string) error
}

func (v flagValue) Type() string   { return v.placeholder }
func (v flagValue) String() string { return v.defaultText }

func (v flagValue) Set(s string) error {
	if v.nonEmpty && s == "" {
		return errors.New("must not be empty; to do without it, leave it out")
	}
	return v.set(s)
}

func isNonEmpty(f *pflag.Flag) bool {
	v, _ := f.Value.(flagValue)
	return v.nonEmpty
}

func isRepeatable(f *pflag.Flag) bool {
	v, _ := f.Value.(flagValue)
	return v.repeatable
}

// scalar returns a flag that stores the result of parse in p. expected describes the valid values.
func scalar[T any](p *T, placeholder, expected string, parse func(string) (T, bool)) flagValue {
	set := func(s string) error {
		v, ok := parse(s)
		if !ok {
			return errors.New("expected " + expected)
		}
		*p = v
		return nil
	}
	return flagValue{placeholder: placeholder, defaultText: fmt.Sprint(*p), set: set}
}

// text returns a string flag. It rejects a value that looks like a flag: if $DIR is empty in "--data-dir $DIR
// --listen ...", the value would be "--listen".
func text(p *string, placeholder string) flagValue {
	return scalar(p, placeholder, "a value, not another flag", func(s string) (string, bool) {
		return s, !strings.HasPrefix(s, "--")
	})
}

// file returns a flag for a file to read. Each has logins, a secret or settings, which an unset shell variable must not
// switch off.
func file(p *string) flagValue { return nonEmpty(text(p, "FILE")) }

func nonEmpty(v flagValue) flagValue {
	v.nonEmpty = true
	return v
}

func integer[T int | int64](p *T) flagValue {
	return scalar(p, "N", "an integer", func(s string) (T, bool) {
		n, err := strconv.Atoi(s)
		return T(n), err == nil
	})
}

func duration(p *time.Duration) flagValue {
	v := scalar(p, "TIME", "a duration such as 300ms, 5s, 1h30m or 7d", func(s string) (time.Duration, bool) {
		d, err := semfile.ParseTime(s)
		return d, err == nil && d >= 0
	})
	v.defaultText = semfile.FormatDuration(*p)
	return v
}

// optionalDuration is like duration, but *p stays nil unless the flag is given.
func optionalDuration(p **time.Duration) flagValue {
	var d time.Duration
	v := duration(&d)
	parse := v.set
	v.set = func(s string) error {
		*p = &d
		return parse(s)
	}
	v.defaultText = ""
	return v
}

// size returns a flag for a number of bytes. *p stays nil unless the flag is given.
func size(p **int64) flagValue {
	v := scalar(p, "SIZE", "a size such as 512MiB or 2GB", func(s string) (*int64, bool) {
		bytes, err := humanize.ParseBytes(s)
		return new(int64(bytes)), err == nil && bytes <= math.MaxInt64
	})
	v.defaultText = ""
	return v
}

// address accepts host:port or the empty string.
func address(p *string) flagValue {
	return scalar(p, "HOST:PORT", "host:port, with a port from 0 to 65535", func(s string) (string, bool) {
		_, port, _ := net.SplitHostPort(s)
		_, err := strconv.ParseUint(port, 10, 16)
		return s, err == nil || s == ""
	})
}

// choice accepts the choices, which are in lower case, in any case. The log itself prints INFO.
func choice[T ~string](p *T, choices ...string) flagValue {
	return scalar(p, strings.Join(choices, "|"), "one of "+strings.Join(choices, ", "), func(s string) (T, bool) {
		s = strings.ToLower(s)
		return T(s), slices.Contains(choices, s)
	})
}

// yesNo is a boolean in the style of redis.conf.
func yesNo(p *bool) flagValue {
	v := scalar(p, "yes|no", "yes or no", func(s string) (value, ok bool) {
		s = strings.ToLower(s)
		return s == "yes", s == "yes" || s == "no"
	})
	v.defaultText = "no"
	if *p {
		v.defaultText = "yes"
	}
	return v
}

// list returns a repeatable flag that appends the results of parse to p.
func list(p *[]string, placeholder string, parse func(string) ([]string, error)) flagValue {
	set := func(s string) error {
		items, err := parse(s)
		if err != nil {
			return err
		}
		*p = append(*p, items...)
		return nil
	}
	return flagValue{placeholder: placeholder, repeatable: true, set: set}
}

func oneItem(s string) ([]string, error) { return []string{s}, nil }

func splitCommas(s string) (items []string, _ error) {
	for item := range strings.SplitSeq(s, ",") {
		items = append(items, strings.TrimSpace(item))
	}
	return items, nil
}

// parseHostNames parses a list of host names. It rejects URLs, ports and patterns, which would never match.
func parseHostNames(s string) ([]string, error) {
	names, _ := splitCommas(s)
	for _, name := range names {
		if name == "" || strings.ContainsAny(name, ":/* ") {
			return nil, errors.New("expected host names without a port or wildcard, such as semserver.internal")
		}
	}
	return names, nil
}
