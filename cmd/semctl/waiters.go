package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) waitersCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "waiters NAME",
		Short:             "List the queue of a semaphore",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			positions := map[string]int{} // of the latest waiter of each group
			list := listing[client.WaiterInfo]{
				header: row{"POSITION", "HOLDER", "PERMITS", "WAITED", "TIMEOUT", "LABEL", "GROUP"},
				empty:  "no waiters",
				object: waiterObject,
				row: func(w client.WaiterInfo) row {
					positions[w.Group]++
					return row{positions[w.Group], w.Holder, w.Permits, w.Waited, w.Remaining, w.Label, w.Group}
				},
			}
			return list.print(a, c.Waiters(ctx, args[0]))
		}),
	}
}
