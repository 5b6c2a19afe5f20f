package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) groupsCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "groups NAME",
		Short:             "List the groups of a semaphore",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			list := listing[client.GroupInfo]{
				header: row{"GROUP", "IN USE", "WAITERS", "LIMIT", "WEIGHT"},
				empty:  "no groups",
				sorted: true,
				object: groupObject,
				row: func(g client.GroupInfo) row {
					var limit any = g.Limit
					if g.Limit == client.NoLimit {
						limit = "none"
					}
					return row{g.Group, g.InUse, g.Waiters, limit, g.Weight}
				},
			}
			return list.print(a, c.Groups(ctx, args[0]))
		}),
	}
}
