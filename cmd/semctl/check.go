package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) checkCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "check NAME HOLDER TOKEN",
		Short:             "Check whether a permit is still held",
		Long:              "Check whether a permit is still held. Exits with status 1 if it is not.",
		ValidArgsFunction: a.complete(semaphoreNames, holderIDs),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			name, holder := args[0], args[1]
			token, err := intArg("token", args[2])
			if err != nil {
				return err
			}
			held, err := c.Check(ctx, name, holder, token)
			o := object{{"semaphore", name}, {"holder", holder}, {"token", token}, {"held", held}}
			switch {
			case err != nil:
				return err
			case !held:
				return a.printNegative(exitRejected, o, notHeld(holder, token))
			}
			return a.print(o, "held")
		}),
	}
}
