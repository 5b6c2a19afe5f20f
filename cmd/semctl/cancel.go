package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) cancelCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cancel NAME HOLDER",
		Short: "Remove a waiter from the queue",
		Long: `Remove a waiter from the queue. Its request ends as if it had timed out.
Exits with status 1 if the holder is not in the queue.`,
		ValidArgsFunction: a.complete(semaphoreNames, waiterIDs),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			name, holder := args[0], args[1]
			result, err := c.Cancel(ctx, name, holder)
			o := object{{"semaphore", name}, {"holder", holder}}
			switch {
			case err != nil:
				return err
			case result == client.NotFound:
				return a.printNegative(exitRejected, o.with(wire.Cancellation{Canceled: new(false)}), termtext.Quote(holder)+" is not in the queue")
			case result == client.MaybeRemoved:
				return a.print(o.with(wire.Cancellation{Canceled: nil}), "no longer in the queue")
			}
			return a.print(o.with(wire.Cancellation{Canceled: new(true)}), "removed from the queue")
		}),
	}
}
