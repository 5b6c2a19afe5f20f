package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func newGroupsCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "groups NAME [GROUP]",
		Short:             "List the groups of a semaphore, or show one",
		Example:           "  semctl groups llm\n  semctl groups llm acme",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withSemaphore(runGroups),
	}
}

func runGroups(ctx context.Context, c *client.Client, out *printer, args []string) error {
	list := listing[client.GroupInfo]{
		header: row{
			"GROUP", "IN USE", "WAITERS", "LIMIT", "WEIGHT", "WAIT REASON", "PAUSED", "NEXT START",
			"RATE", "BUDGET", "BUDGET BURST", "BUDGET AVAILABLE",
		},
		empty:  "no groups",
		sorted: true,
		row:    groupRow,
		object: groupObject,
	}
	if len(args) == 1 {
		return list.print(out, c.Groups(ctx, args[0]))
	}

	g, found, err := c.FindGroup(ctx, args[0], args[1])
	if err != nil {
		return err
	}
	list.empty = "no group of this name is in use or has settings of its own, so the defaults apply"
	return list.print(out, func(yield func(client.GroupInfo, error) bool) {
		if found {
			yield(g, nil)
		}
	})
}

func groupRow(g client.GroupInfo) row {
	var limit any = g.Limit
	if g.Limit == client.NoLimit {
		limit = "none"
	}
	var burst any = "-"
	var available any = "-"
	if g.Budget != nil {
		burst = g.Budget.Burst
		available = g.BudgetAvailable
	}
	return row{
		g.Group, g.InUse, g.Waiters, limit, g.Weight,
		string(g.WaitReason), unlessZero(g.Paused), unlessZero(g.NextStart),
		g.Rate, g.Budget, burst, available,
	}
}
