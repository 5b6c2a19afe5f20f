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

type deleteOptions struct {
	force   bool
	confirm confirmation
}

func newDeleteCommand(a *app) *cobra.Command {
	var opts deleteOptions
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a semaphore",
		Long: `Delete a semaphore. Its waiters receive an error. Exits with status 1 if the
semaphore does not exist, or if permits are held and --force is not set.`,
		Example:           "  semctl delete backup",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withSemaphore(opts.run),
	}
	cmd.Flags().BoolVar(&opts.force, "force", false, "delete even if permits are held; their holders lose them")
	opts.confirm.define(cmd)
	return cmd
}

func (opts *deleteOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	deleted, err := opts.confirmAndDelete(ctx, c, args[0])
	if errors.Is(err, client.ErrInUse) {
		return exitErrorf(exitRejected, "INUSE permits are held; add --force to delete it anyway")
	}
	if err != nil {
		return err
	}

	o := object{{"semaphore", args[0]}}.with(wire.Deletion{Deleted: deleted})
	if !deleted {
		return out.printNegative(exitRejected, o, "no such semaphore")
	}
	return out.print(o, "deleted")
}

// confirmAndDelete reports whether the semaphore existed.
func (opts *deleteOptions) confirmAndDelete(ctx context.Context, c *client.Client, name string) (bool, error) {
	if opts.confirm.yes {
		return c.Delete(ctx, name, opts.force)
	}

	info, err := c.Info(ctx, name)
	if errors.Is(err, client.ErrNoSemaphore) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	operation := fmt.Sprintf("delete %s (%d of %d permits held, %d waiting)",
		termtext.Quote(name), info.InUse, info.Capacity, info.Waiters)
	if err := opts.confirm.ask(ctx, operation); err != nil {
		return false, err
	}
	return c.Delete(ctx, name, opts.force)
}
