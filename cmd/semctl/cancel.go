package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func newCancelCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "cancel NAME HOLDER",
		Short: "Remove a waiter from the queue",
		Long: `Remove a waiter from the queue. Its request ends as if it had timed out.
Exits with status 1 if no waiter has the ID HOLDER.`,
		Example:           "  semctl cancel backup job-2",
		ValidArgsFunction: a.complete(semaphoreNames, waiterIDs),
		RunE:              a.withSemaphore(runCancel),
	}
}

func runCancel(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	holder := args[1]
	canceled, err := c.Cancel(ctx, name, holder)
	if err != nil {
		return err
	}

	o := object{{"semaphore", name}, {"holder", holder}}.with(wire.Cancellation{Canceled: canceled})
	if !canceled {
		return out.printNegative(exitRejected, o, termtext.Quote(holder)+" is not in the queue")
	}
	return out.print(o, "removed from the queue")
}
