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
				format: func(g client.GroupInfo) (object, row) {
					var limit any = g.Limit
					if g.Limit == client.NoLimit {
						limit = "none"
					}
					return object{
						{"group", g.Group}, {"in_use", g.InUse}, {"waiters", g.Waiters}, {"limit", g.Limit}, {"weight", g.Weight},
					}, row{g.Group, g.InUse, g.Waiters, limit, g.Weight}
				},
			}
			return list.print(a, c.Groups(ctx, args[0]))
		}),
	}
}
