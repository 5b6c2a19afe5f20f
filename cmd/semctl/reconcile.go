package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) reconcileCommand() *cobra.Command {
	var capacity *int64
	cmd := &cobra.Command{
		Use:   "reconcile NAME",
		Short: "Restore missing permits (Redis mode)",
		Long: `Restore missing permits, so that free and held permits add up to the capacity.
Permits can go missing only in Redis mode.`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			n, err := c.Reconcile(ctx, args[0], capacity)
			if err != nil {
				return err
			}
			return a.print(object{{"semaphore", args[0]}, {"reconciled", n}}, fmt.Sprint("permits restored: ", n))
		}),
	}
	define(cmd.Flags(), &capacity, "capacity", "", optional(intAtLeast(0)), "adopt a semaphore created directly in Redis, with capacity `n`")
	return cmd
}
