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
			positions := map[string]int{} // by group
			list := listing[client.WaiterInfo]{
				header: row{"POSITION", "HOLDER", "PERMITS", "WAITED", "TIMEOUT", "CLIENT", "GROUP"},
				empty:  "no waiters",
				format: func(w client.WaiterInfo) (object, row) {
					positions[w.Group]++
					return object{
						{"holder", w.Holder}, {"permits", w.Permits}, {"waited_ms", w.Waited},
						{"remaining_wait_ms", w.Remaining}, {"client", w.Client}, {"group", w.Group},
					}, row{positions[w.Group], w.Holder, w.Permits, w.Waited, w.Remaining, w.Client, w.Group}
				},
			}
			return list.print(a, c.Waiters(ctx, args[0]))
		}),
	}
}
