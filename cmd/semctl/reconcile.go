package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
)

type reconcileOptions struct {
	capacity *int64 // nil unless a semaphore is to be adopted
}

func newReconcileCommand(a *app) *cobra.Command {
	var opts reconcileOptions
	cmd := &cobra.Command{
		Use:   "reconcile NAME",
		Short: "Replace missing permits (Redis mode)",
		Long: `Replace missing permits in Redis mode. A permit goes missing if a program takes
it straight from Redis, and crashes before it records itself as a holder.`,
		Example:           "  semctl reconcile backup",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withSemaphore(opts.run),
	}
	define(cmd.Flags(), &opts.capacity, "capacity", "", optional(intAtLeast(0)),
		"adopt a semaphore created directly in Redis, with capacity `n`")
	return cmd
}

func (opts *reconcileOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	restored, err := admin.Reconcile(ctx, c, args[0], opts.capacity)
	if err != nil {
		return err
	}
	o := object{{"semaphore", args[0]}, {"reconciled", restored}}
	return out.print(o, fmt.Sprint("permits restored: ", restored))
}
