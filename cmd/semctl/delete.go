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
	name    string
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
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.name = args[0]
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	cmd.Flags().BoolVar(&opts.force, "force", false, "delete even if permits are held; their holders lose them")
	opts.confirm.define(cmd)
	return cmd
}

func (opts *deleteOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	deleted, err := opts.confirmAndDelete(ctx, c)
	if errors.Is(err, client.ErrInUse) {
		return exitErrorf(exitRejected, "INUSE permits are held; add --force to delete it anyway")
	}
	if err != nil {
		return err
	}

	o := object{{"semaphore", opts.name}}.with(wire.Deletion{Deleted: deleted})
	if !deleted {
		return out.printNegative(exitRejected, o, "no such semaphore")
	}
	return out.print(o, "deleted")
}

// confirmAndDelete reports whether the semaphore existed.
func (opts *deleteOptions) confirmAndDelete(ctx context.Context, c *client.Client) (bool, error) {
	if opts.confirm.yes {
		return c.Delete(ctx, opts.name, opts.force)
	}

	info, err := c.Info(ctx, opts.name)
	if errors.Is(err, client.ErrNoSemaphore) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	operation := fmt.Sprintf("delete %s (%d of %d permits held, %d waiting)",
		termtext.Quote(opts.name), info.InUse, info.Capacity, info.Waiters)
	if err := opts.confirm.ask(ctx, operation); err != nil {
		return false, err
	}
	return c.Delete(ctx, opts.name, opts.force)
}
