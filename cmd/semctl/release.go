package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type releaseOptions struct {
	token int64  // or client.AnyToken
	cost  *int64 // nil lets the estimate stand
	own   bool
}

func newReleaseCommand(a *app) *cobra.Command {
	opts := releaseOptions{token: client.AnyToken}
	var host hostRelease
	cmd := &cobra.Command{
		Use:   "release NAME HOLDER",
		Short: "Release the permits of a holder, or of a dead host",
		Long: `Release a holder's permits. A holder that is still running finds out at its next
renewal. Exits with status 1 if the holder has no permit.

The server assumes that you are releasing someone else's permit, and logs a
forced release. If the permit is your own, pass --own.

With --host in place of NAME and HOLDER, semctl shows the grants of that host on
all semaphores, asks, and releases them. It cannot know that the host is dead,
so switch it off first. It releases only holders whose ID semctl or one of the
libraries has generated. It first waits until leases of up to 90s are due for
renewal, and releases nothing if one is renewed.`,
		Example: `  # Free the permit of a machine that is gone
  semctl release reboot host-7

  # Release your own permit
  semctl release reboot host-7 --own

  # Clean up after a host
  semctl release --host batch-1`,
		Args: func(cmd *cobra.Command, args []string) error {
			if host.host == "" {
				return argsFromUsage(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("--host takes the place of NAME and HOLDER")
			}
			return nil
		},
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed
			switch {
			case host.host != "" && slices.ContainsFunc([]string{"token", "cost", "own"}, given):
				return errors.New("--token, --cost and --own do not work with --host")
			case host.host != "":
				return a.withClient(host.run)(cmd, args)
			case slices.ContainsFunc([]string{"include-persist", "dry-run", "yes"}, given):
				return errors.New("--include-persist, --dry-run and --yes require --host")
			}
			return a.withSemaphore(opts.run)(cmd, args)
		},
	}
	define(cmd.Flags(), &opts.token, "token", "", intAtLeast(1), "release only if the fencing token is `n`")
	define(cmd.Flags(), &opts.cost, "cost", "", optional(intAtLeast(0)), "replace the estimated cost by the real cost `n`")
	cmd.Flags().BoolVar(&opts.own, "own", false, "the permit is your own; do not log the release as forced")
	define(cmd.Flags(), &host.host, "host", "", nonEmpty, "release all grants of the host with this `name`")
	cmd.Flags().BoolVar(&host.persistent, "include-persist", false, "with --host, also release grants without a lease")
	cmd.Flags().BoolVar(&host.dryRun, "dry-run", false, "with --host, only show the grants")
	host.confirm.define(cmd)
	return cmd
}

func (opts *releaseOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	holder := args[1]
	result, err := c.Release(ctx, name, holder, opts.token, client.ReleaseOptions{Force: !opts.own, Cost: opts.cost})
	if err != nil {
		return err
	}

	o := object{{"semaphore", name}, {"holder", holder}}
	switch result {
	case client.NotFound:
		o = o.with(wire.Release{Released: new(false)})
		return out.printNegative(exitRejected, o, notHeld(holder, opts.token))
	case client.MaybeRemoved:
		return out.print(o.with(wire.Release{Released: nil}), "no longer held")
	default:
		return out.print(o.with(wire.Release{Released: new(true)}), "released")
	}
}

func notHeld(holder string, token int64) string {
	if token == client.AnyToken {
		return "not held by " + termtext.Quote(holder)
	}
	return fmt.Sprintf("not held by %s with token %d", termtext.Quote(holder), token)
}
