package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/cmd/semctl/internal/run"
)

func parseLimits(commandLine string) ([]run.Limit, error) {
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
	for commandLine, want := range map[string][]run.Limit{
		"--sem a":                          {{Name: "a"}},
		"--capacity 3 --sem a --permits 2": {{Name: "a", Capacity: 3, Permits: 2}},
		"--sem b --sem a --capacity 3":     {{Name: "b"}, {Name: "a", Capacity: 3}},
		"--sem a --permits 2 --capacity 4 --sem b --sem c --capacity 5 --permits 3": {
			{Name: "a", Capacity: 4, Permits: 2}, {Name: "b"}, {Name: "c", Capacity: 5, Permits: 3},
		},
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
