package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type renewOptions struct {
	token   int64         // or client.AnyToken
	lease   time.Duration // 0 keeps the previous one
	persist bool
}

func newRenewCommand(a *app) *cobra.Command {
	opts := renewOptions{token: client.AnyToken}
	cmd := &cobra.Command{
		Use:               "renew NAME HOLDER",
		Short:             "Restart a holder's lease",
		Long:              "Restart a holder's lease. Exits with status 1 if the holder has no permit.",
		Example:           "  semctl renew backup job-1 --lease 10m",
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		PreRunE:           func(cmd *cobra.Command, _ []string) error { return conflicts(cmd, "lease", "persist") },
		RunE:              a.withSemaphore(opts.run),
	}
	define(cmd.Flags(), &opts.lease, "lease", "", durationAtLeast(time.Millisecond),
		"`time` until the permit expires (default: the previous lease)")
	cmd.Flags().BoolVar(&opts.persist, "persist", false, "never expire")
	define(cmd.Flags(), &opts.token, "token", "", intAtLeast(1), "renew only if the fencing token is `n`")
	return cmd
}

func (opts *renewOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	holder := args[1]
	lease := opts.lease
	if opts.persist {
		lease = client.Forever
	}
	renewal, err := c.Renew(ctx, name, holder, opts.token, lease)
	if err != nil {
		return err
	}

	o := object{{"semaphore", name}, {"holder", holder}, {"renewed", renewal.Lease != 0}}
	o = o.with(wire.Renewal{LeaseMS: millis(renewal.Lease), LeaseReason: wireReason(renewal.Reason)})

	// Name the reason, unless it says nothing new.
	var reason string
	if renewal.Reason != client.LeaseNone && renewal.Reason != client.LeaseNotHeld {
		reason = " (" + termtext.Quote(string(renewal.Reason)) + ")"
	}

	switch renewal.Lease {
	case 0:
		return out.printNegative(exitRejected, o, notHeld(holder, opts.token)+reason)
	case client.Forever:
		return out.print(o, "renewed; never expires")
	default:
		return out.print(o, "renewed; expires in "+termtext.FormatDuration(renewal.Lease)+reason)
	}
}
