package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/cmd/semctl/internal/run"
)

// limitFlags are the flags --sem, --capacity and --permits of the commands that can take several semaphores.
type limitFlags struct {
	names   []string     // the values of --sem, in order
	numbers []numberFlag // every --capacity and --permits, in order
}

// numberFlag is one use of --capacity or --permits.
type numberFlag struct {
	flag  string // its name
	value int64  // at least 1
	sem   int    // the index of the --sem before it, or -1 if there is none
}

func (f *limitFlags) define(a *app, cmd *cobra.Command) {
	addName := func(name string) error {
		if _, err := nonEmpty(name); err != nil {
			return err
		}
		f.names = append(f.names, name)
		return nil
	}
	addNumber := func(flag string) repeatable {
		return func(text string) error {
			value, err := intAtLeast(1)(text)
			if err != nil {
				return err
			}
			f.numbers = append(f.numbers, numberFlag{flag: flag, value: value, sem: len(f.names) - 1})
			return nil
		}
	}

	flags := cmd.Flags()
	flags.Var(repeatable(addName), "sem", "semaphore `name` (required); repeat it to acquire several, in this order")
	flags.Var(addNumber("capacity"), "capacity", "limit the preceding --sem to `n` permits, and create it if necessary")
	flags.Var(addNumber("permits"), "permits", "acquire `n` permits of the preceding --sem (default 1)")

	// The arguments before a flag do not matter for its value, so do not pass them on.
	completeName := func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return a.complete(semaphoreNames)(cmd, nil, prefix)
	}
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc("sem", completeName))
}

// limits returns at least one limit, in the order of --sem, or a usage error. Each --capacity and --permits belongs to
// the --sem before it. With only one --sem, they can also come first.
func (f *limitFlags) limits() ([]run.Limit, error) {
	if len(f.names) == 0 {
		return nil, errors.New("--sem is required")
	}

	limits := make([]run.Limit, len(f.names))
	for i, name := range f.names {
		if slices.Contains(f.names[:i], name) {
			return nil, fmt.Errorf("--sem %q is given twice; to acquire several of its permits, use --permits", name)
		}
		limits[i].Name = name
	}

	for _, number := range f.numbers {
		if number.sem < 0 && len(limits) > 1 {
			return nil, fmt.Errorf("--%s comes before the first --sem; put it after the --sem that it belongs to", number.flag)
		}
		owner := &limits[max(number.sem, 0)]

		field := &owner.Capacity
		if number.flag == "permits" {
			field = &owner.Permits
		}
		if *field != 0 {
			return nil, fmt.Errorf("--%s is given twice for --sem %q", number.flag, owner.Name)
		}
		*field = number.value
	}
	return limits, nil
}
