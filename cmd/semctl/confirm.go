package main

import (
	"bufio"
	"cmp"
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
	in, err := cancelreader.NewReader(os.Stdin)
	if err != nil {
		return fmt.Errorf("read confirmation: %w", err)
	}
	defer func() { _ = in.Close() }()
	defer context.AfterFunc(ctx, func() { in.Cancel() })()

	fmt.Fprintf(os.Stderr, "Really %s? [y/N] ", operation)
	answer, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		fmt.Fprintln(os.Stderr)
	} else if answer = strings.ToLower(strings.TrimSpace(answer)); answer == "y" || answer == "yes" {
		return nil
	}
	return cmp.Or(context.Cause(ctx), exitErrorf(exitUsage, "canceled"))
}
