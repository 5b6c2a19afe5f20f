package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func parseLimits(commandLine string) ([]limit, error) {
	var flags limitFlags
	cmd := &cobra.Command{}
	flags.define(newApp(), cmd)

	args := strings.Fields(commandLine)
	if err := cmd.ParseFlags(args); err != nil {
		return nil, err
	}
	if err := rejectRepeatedFlags(cmd, args); err != nil {
		return nil, err
	}
	return flags.limits()
}

func TestLimitFlags(t *testing.T) {
	for commandLine, want := range map[string][]limit{
		"--sem a":                          {{"a", 0, 0}},
		"--capacity 3 --sem a --permits 2": {{"a", 3, 2}},
		"--sem b --sem a --capacity 3":     {{"b", 0, 0}, {"a", 3, 0}},
		"--sem a --permits 2 --capacity 4 --sem b --sem c --capacity 5 --permits 3": {{"a", 4, 2}, {"b", 0, 0}, {"c", 5, 3}},
	} {
		got, err := parseLimits(commandLine)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", commandLine, got, err, want)
		}
	}
}

func TestLimitFlagErrors(t *testing.T) {
	for commandLine, want := range map[string]string{
		"--capacity 1":                            "--sem is required",
		"--sem=":                                  "must not be empty",
		"--sem a --permits 0":                     "must be an integer, at least 1",
		"--sem a --sem b --sem a":                 `--sem "a" is given twice`,
		"--capacity 1 --sem a --sem b":            "--capacity comes before the first --sem",
		"--capacity 1 --sem a --capacity 1":       `--capacity is given twice for --sem "a"`,
		"--sem a --sem b --permits 1 --permits 2": `--permits is given twice for --sem "b"`,
	} {
		_, err := parseLimits(commandLine)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", commandLine, err, want)
		}
	}
}
