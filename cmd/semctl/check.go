package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

type checkOptions struct{ token int64 }

func newCheckCommand(a *app) *cobra.Command {
	var opts checkOptions
	return &cobra.Command{
		Use:               "check NAME HOLDER TOKEN",
		Short:             "Check whether a permit is still held",
		Long:              "Check whether a permit is still held. Exits with status 1 if it is not.",
		Example:           "  semctl check backup job-1 1797492548241960",
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			opts.token, err = parseArg("token", args[2], intAtLeast(0))
			return err
		},
		RunE: a.withSemaphore(opts.run),
	}
}

func (opts *checkOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	holder := args[1]
	held, err := c.Check(ctx, name, holder, opts.token)
	if err != nil {
		return err
	}

	o := object{{"semaphore", name}, {"holder", holder}, {"token", opts.token}, {"held", held}}
	if !held {
		return out.printNegative(exitRejected, o, notHeld(holder, opts.token))
	}
	return out.print(o, "held")
}
