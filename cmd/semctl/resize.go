package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) resizeCommand() *cobra.Command {
	var settings client.Settings
	cmd := &cobra.Command{
		Use:   "resize NAME CAPACITY",
		Short: "Change the capacity and settings of a semaphore",
		Long: `Change the capacity and the given settings. The semaphore becomes permanent
unless you set --idle.

Shrinking never revokes permits: new grants wait until enough are released.
Capacity 0 pauses the semaphore and keeps its queue.`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			capacity, err := intArg("capacity", args[1])
			if err != nil {
				return err
			}
			u, err := c.Resize(ctx, args[0], capacity, settings)
			if err != nil {
				return err
			}
			return a.print(object{{"semaphore", args[0]}}.with(wire.Usage(u)),
				fmt.Sprintf("capacity %d, in use %d, available %d", u.Capacity, u.InUse, u.Available))
		}),
	}
	defineSettings(cmd.Flags(), &settings)
	return cmd
}
