package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type releaseOptions struct {
	name   string
	holder string
	token  int64  // or client.AnyToken
	cost   *int64 // nil lets the estimate stand
	own    bool
}

func newReleaseCommand(a *app) *cobra.Command {
	opts := releaseOptions{token: client.AnyToken}
	cmd := &cobra.Command{
		Use:   "release NAME HOLDER",
		Short: "Release a holder's permits",
		Long: `Release a holder's permits. A holder that is still running finds out at its next
renewal. Exits with status 1 if the holder has no permit.

The server assumes that you are releasing someone else's permit, and logs a
forced release. If the permit is your own, pass --own.`,
		Example: `  # Free the permit of a machine that is gone
  semctl release reboot host-7

  # Release your own permit
  semctl release reboot host-7 --own`,
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.name = args[0]
			opts.holder = args[1]
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	define(cmd.Flags(), &opts.token, "token", "", intAtLeast(1), "release only if the fencing token is `n`")
	define(cmd.Flags(), &opts.cost, "cost", "", optional(intAtLeast(0)), "replace the estimated cost by the real cost `n`")
	cmd.Flags().BoolVar(&opts.own, "own", false, "the permit is your own; do not log the release as forced")
	return cmd
}

func (opts *releaseOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	result, err := c.Release(ctx, opts.name, opts.holder, opts.token, client.ReleaseOptions{Force: !opts.own, Cost: opts.cost})
	if err != nil {
		return err
	}

	o := object{{"semaphore", opts.name}, {"holder", opts.holder}}
	switch result {
	case client.NotFound:
		o = o.with(wire.Release{Released: new(false)})
		return out.printNegative(exitRejected, o, notHeld(opts.holder, opts.token))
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
