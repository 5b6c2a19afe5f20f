package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) renewCommand() *cobra.Command {
	var lease time.Duration
	var persist bool
	token := client.AnyToken
	cmd := &cobra.Command{
		Use:               "renew NAME HOLDER",
		Short:             "Restart a holder's lease",
		Long:              "Restart a holder's lease. Exits with status 1 if the holder has no permit.",
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		PreRunE:           func(cmd *cobra.Command, _ []string) error { return conflicts(cmd, "lease", "persist") },
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			name, holder := args[0], args[1]
			if persist {
				lease = client.Forever
			}
			granted, err := c.Renew(ctx, name, holder, token, lease)
			o := object{{"semaphore", name}, {"holder", holder}, {"renewed", granted != 0}}.with(wire.Renewal{LeaseMS: millis(granted)})
			switch {
			case err != nil:
				return err
			case granted == 0:
				return a.printNegative(exitRejected, o, notHeld(holder, token))
			case granted == client.Forever:
				return a.print(o, "renewed; never expires")
			}
			return a.print(o, "renewed; expires in "+termtext.FormatDuration(granted))
		}),
	}
	define(cmd.Flags(), &lease, "lease", "", durationAtLeast(time.Millisecond), "`time` until the permit expires (default: the previous lease)")
	cmd.Flags().BoolVar(&persist, "persist", false, "never expire")
	define(cmd.Flags(), &token, "token", "", intAtLeast(1), "renew only if the fencing token is `n`")
	return cmd
}
