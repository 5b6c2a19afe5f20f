package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/muesli/cancelreader"
	"github.com/spf13/cobra"
)

// confirmation is the --yes flag of a destructive command.
type confirmation struct{ yes bool }

func (c *confirmation) define(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation")
}

// ask returns nil if the user confirms an operation such as "delete x". Without a terminal, only --yes
// confirms it.
func (c *confirmation) ask(ctx context.Context, operation string) error {
	if c.yes {
		return nil
	}
	if !isTerminal(os.Stdin) {
		return exitErrorf(exitUsage, "confirmation required; add --yes to %s", operation)
	}

	// A plain read could not be interrupted by a signal.
	in, err := cancelreader.NewReader(os.Stdin)
	if err != nil {
		return fmt.Errorf("read confirmation: %w", err)
	}
	defer func() { _ = in.Close() }()
	stop := context.AfterFunc(ctx, func() { in.Cancel() })
	defer stop()

	fmt.Fprintf(os.Stderr, "Really %s? [y/N] ", operation)
	line, err := bufio.NewReader(in).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	if err != nil {
		fmt.Fprintln(os.Stderr) // the user has not ended the line
		answer = "no"
	}

	switch {
	case answer == "y" || answer == "yes":
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return exitErrorf(exitUsage, "canceled")
	}
}
