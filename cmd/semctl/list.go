package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "list [PATTERN]",
		Short:             "List semaphores",
		Long:              "List all semaphores, or those whose names match a glob pattern.",
		Example:           "  semctl list 'customer:*'",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			list := listing[client.Info]{
				header: row{"NAME", "CAPACITY", "IN USE", "AVAILABLE", "HOLDERS", "WAITERS", "OLDEST WAIT"},
				empty:  "no semaphores",
				sorted: true,
				object: infoObject,
				row: func(info client.Info) row {
					var oldest any = "-"
					if info.Waiters > 0 {
						oldest = info.OldestWait
					}
					return row{info.Name, info.Capacity, info.InUse, info.Available, info.Holders, info.Waiters, oldest}
				},
			}
			return list.print(a, c.Semaphores(ctx, optionalArg(args, "*")))
		}),
	}
}
