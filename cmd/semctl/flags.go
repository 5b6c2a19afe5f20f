package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/internal/startup"
)

// parser converts and validates the value of a flag or argument.
type parser[T any] func(string) (T, error)

// define adds a flag that parses its value into *p. If defaultValue is empty, *p keeps its value unless the flag
// is given.
func define[T any](flags *pflag.FlagSet, p *T, name, defaultValue string, parse parser[T], usage string) {
	flags.Func(name, usage, func(s string) (err error) {
		*p, err = parse(s)
		return err
	})
	if defaultValue != "" {
		f := flags.Lookup(name)
		f.DefValue = defaultValue
		cobra.CheckErr(f.Value.Set(defaultValue))
	}
}

// defineChoice adds a flag that accepts one of a few words. The first is the default.
func defineChoice[T ~string](cmd *cobra.Command, p *T, name, usage string, choices ...string) {
	parse := func(s string) (T, error) {
		if !slices.Contains(choices, s) {
			return "", fmt.Errorf("must be one of: %s", strings.Join(choices, ", "))
		}
		return T(s), nil
	}
	define(cmd.Flags(), p, name, choices[0], parse, usage)

	complete := cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc(name, complete))
}

// repeatable is the value of a flag that can be given several times. The function is called for each.
type repeatable func(string) error

func (r repeatable) Set(s string) error { return r(s) }
func (repeatable) String() string       { return "" }
func (repeatable) Type() string         { return "value" }

// GetSlice makes it a [cobra.SliceValue], by which shell completion and rejectRepeatedFlags recognize such a flag.
func (repeatable) GetSlice() []string { return nil }

func durationAtLeast(minimum time.Duration) parser[time.Duration] {
	return func(s string) (time.Duration, error) {
		d, err := semfile.ParseTime(s)
		switch {
		case err != nil:
			return 0, err
		case d < minimum:
			return 0, fmt.Errorf("must be at least %v", minimum)
		}
		return d, nil
	}
}

func intAtLeast(minimum int64) parser[int64] {
	return func(s string) (int64, error) {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < minimum {
			return 0, fmt.Errorf("must be an integer, at least %d", minimum)
		}
		return n, nil
	}
}

func nonEmpty(s string) (string, error) {
	if s == "" {
		return "", errors.New("must not be empty")
	}
	return s, nil
}

// optional adapts a parser to a pointer that stays nil unless the flag is given.
func optional[T any](parse parser[T]) parser[*T] {
	return func(s string) (*T, error) {
		v, err := parse(s)
		return &v, err
	}
}

// parseArg parses a positional argument.
func parseArg[T any](name, text string, parse parser[T]) (T, error) {
	value, err := parse(text)
	if err != nil {
		return value, fmt.Errorf("invalid %s %q: %w", name, text, err)
	}
	return value, nil
}

// optionalArg returns the first argument, or fallback if there is none.
func optionalArg(args []string, fallback string) string {
	if len(args) == 0 {
		return fallback
	}
	return args[0]
}

// conflicts returns an error if both flags are given.
func conflicts(cmd *cobra.Command, a, b string) error {
	if cmd.Flags().Changed(a) && cmd.Flags().Changed(b) {
		return fmt.Errorf("--%s and --%s cannot be used together", a, b)
	}
	return nil
}

// rejectRepeatedFlags returns an error if a command line repeats a flag that takes one value.
func rejectRepeatedFlags(root *cobra.Command, commandLine []string) error {
	cmd, args, err := root.Find(commandLine)
	if err != nil {
		return err
	}
	if cmd.DisableFlagParsing { // as in shell completion, which gets an unfinished command line
		return nil
	}

	isList := func(f *pflag.Flag) bool {
		_, ok := f.Value.(cobra.SliceValue)
		return ok
	}
	return startup.CheckFlags(cmd.Flags(), args, isList)
}

// argsFromUsage checks the number of arguments against a usage line such as "list [PATTERN]".
func argsFromUsage(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	required := len(names) - strings.Count(cmd.Use, "[")
	switch {
	case len(args) < required:
		return fmt.Errorf("missing argument %s", names[len(args)])
	case len(args) > len(names):
		return fmt.Errorf("unexpected argument %q", args[len(names)])
	}
	return nil
}

// unknownCommand rejects arguments to a command that only has subcommands.
func unknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2
	if similar := cmd.SuggestionsFor(args[0]); len(similar) > 0 {
		return fmt.Errorf(`unknown command %q; did you mean "%s"?`, args[0], strings.Join(similar, `" or "`))
	}
	return fmt.Errorf("unknown command %q", args[0])
}
