package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type cancelOptions struct {
	name   string
	holder string
}

func newCancelCommand(a *app) *cobra.Command {
	var opts cancelOptions
	return &cobra.Command{
		Use:   "cancel NAME HOLDER",
		Short: "Remove a waiter from the queue",
		Long: `Remove a waiter from the queue. Its request ends as if it had timed out.
Exits with status 1 if no waiter has the ID HOLDER.`,
		Example:           "  semctl cancel backup job-2",
		ValidArgsFunction: a.complete(semaphoreNames, waiterIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.name = args[0]
			opts.holder = args[1]
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
}

func (opts *cancelOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	canceled, err := c.Cancel(ctx, opts.name, opts.holder)
	if err != nil {
		return err
	}

	o := object{{"semaphore", opts.name}, {"holder", opts.holder}}.with(wire.Cancellation{Canceled: canceled})
	if !canceled {
		return out.printNegative(exitRejected, o, termtext.Quote(opts.holder)+" is not in the queue")
	}
	return out.print(o, "removed from the queue")
}
