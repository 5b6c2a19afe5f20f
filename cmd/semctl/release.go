package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) releaseCommand() *cobra.Command {
	token := client.AnyToken
	cmd := &cobra.Command{
		Use:   "release NAME HOLDER",
		Short: "Release a holder's permits",
		Long: `Release a holder's permits. A holder that is still running finds out at its next
renewal. Exits with status 1 if the holder has no permit.`,
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			name, holder := args[0], args[1]
			result, err := c.Release(ctx, name, holder, token)
			o := object{{"semaphore", name}, {"holder", holder}}
			switch {
			case err != nil:
				return err
			case result == client.NotFound:
				return a.printNegative(exitRejected, o.with(wire.Release{Released: new(false)}), notHeld(holder, token))
			case result == client.MaybeRemoved:
				return a.print(o.with(wire.Release{Released: nil}), "no longer held")
			}
			return a.print(o.with(wire.Release{Released: new(true)}), "released")
		}),
	}
	define(cmd.Flags(), &token, "token", "", intAtLeast(1), "release only if the fencing token is `n`")
	return cmd
}

func notHeld(holder string, token int64) string {
	if token == client.AnyToken {
		return "not held by " + termtext.Quote(holder)
	}
	return fmt.Sprintf("not held by %s with token %d", termtext.Quote(holder), token)
}
