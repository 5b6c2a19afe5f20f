package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) holdersCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "holders NAME",
		Short:             "List the holders of a semaphore",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			list := listing[client.HolderInfo]{
				header: row{"HOLDER", "TOKEN", "SLOT", "PERMITS", "EXPIRES", "HELD", "LABEL", "GROUP"},
				empty:  "no holders",
				object: holderObject,
				row: func(h client.HolderInfo) row {
					return row{h.Holder, h.Token, h.Slot, h.Permits, h.Remaining, h.Held, h.Label, h.Group}
				},
			}
			return list.print(a, c.Holders(ctx, args[0]))
		}),
	}
}
