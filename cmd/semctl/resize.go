package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/wire"
)

type resizeOptions struct {
	name     string
	capacity int64
	settings client.Settings
	buckets  bucketFlags
}

func newResizeCommand(a *app) *cobra.Command {
	var opts resizeOptions
	cmd := &cobra.Command{
		Use:   "resize NAME CAPACITY",
		Short: "Change the capacity and settings of a semaphore",
		Long: `Change the capacity and the given settings. The semaphore becomes permanent
unless you set --idle. The value 0 switches a setting off.

Shrinking never revokes permits: new grants wait until enough are released.
Capacity 0 pauses the semaphore and keeps its queue.`,
		Example: `  semctl resize backup 5

  # Change the rate, and switch the budget off
  semctl resize llm 100 --rate 1900/1m --budget 0`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			capacity, err := parseArg("capacity", args[1], semfile.ParseCount)
			if err != nil {
				return err
			}
			opts.settings.Rate, opts.settings.Budget, err = opts.buckets.values()
			if err != nil {
				return err
			}
			opts.name = args[0]
			opts.capacity = capacity
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	defineSettings(cmd.Flags(), &opts.settings)
	opts.buckets.define(cmd.Flags())
	return cmd
}

func (opts *resizeOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	usage, err := c.Resize(ctx, opts.name, opts.capacity, opts.settings)
	if err != nil {
		return err
	}
	o := object{{"semaphore", opts.name}}.with(wire.Usage(usage))
	return out.print(o, fmt.Sprintf("capacity %d, in use %d, available %d", usage.Capacity, usage.InUse, usage.Available))
}
