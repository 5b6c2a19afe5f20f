package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

type holdersOptions struct {
	name string
	wide bool
}

func newHoldersCommand(a *app) *cobra.Command {
	var opts holdersOptions
	cmd := &cobra.Command{
		Use:   "holders NAME",
		Short: "List the holders of a semaphore",
		Example: `  semctl holders backup
  semctl holders backup --wide`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.name = args[0]
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	cmd.Flags().BoolVar(&opts.wide, "wide", false, "also show fencing tokens and slots")
	return cmd
}

func (opts *holdersOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	list := listing[client.HolderInfo]{
		header: row{"HOLDER", "PERMITS", "EXPIRES", "HELD", "LABEL", "GROUP", "COST", "TOKEN", "SLOT"},
		empty:  "no holders",
		row:    holderRow,
		object: holderObject,
	}
	if !opts.wide {
		list.hidden = []string{"TOKEN", "SLOT"}
	}
	return list.print(out, c.Holders(ctx, opts.name))
}

func holderRow(h client.HolderInfo) row {
	var held any = h.Held
	if h.Token == 0 {
		held = "unknown" // Redis does not record when a raw client took its permit
	}
	return row{h.Holder, h.Permits, h.Remaining, held, h.Label, h.Group, h.Cost, h.Token, h.Slot}
}
