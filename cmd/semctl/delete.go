package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) deleteCommand() *cobra.Command {
	var force bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a semaphore",
		Long: `Delete a semaphore. Its waiters receive an error. Exits with status 1 if the
semaphore does not exist, or if permits are held and --force is not set.`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			name, deleted := args[0], false
			err := confirmDelete(ctx, c, name, confirm)
			if err == nil {
				deleted, err = c.Delete(ctx, name, force)
			}
			o := object{{"semaphore", name}}.with(wire.Deletion{Deleted: deleted})
			switch {
			case errors.Is(err, client.ErrInUse):
				return exitErrorf(exitRejected, "INUSE permits are held; add --force to delete it anyway")
			case err != nil && !errors.Is(err, client.ErrNoSemaphore):
				return err
			case !deleted:
				return a.printNegative(exitRejected, o, "no such semaphore")
			}
			return a.print(o, "deleted")
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete even if permits are held; their holders lose them")
	confirm.define(cmd)
	return cmd
}

func confirmDelete(ctx context.Context, c *client.Client, name string, confirm confirmation) error {
	if confirm.yes {
		return nil
	}
	info, err := c.Info(ctx, name)
	if err != nil {
		return err
	}
	return confirm.ask(ctx, fmt.Sprintf("delete %s (%d of %d permits held, %d waiting)",
		termtext.Quote(name), info.InUse, info.Capacity, info.Waiters))
}
