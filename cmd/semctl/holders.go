package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

type holdersOptions struct {
	host string // "" for all
	wide bool
}

func newHoldersCommand(a *app) *cobra.Command {
	var opts holdersOptions
	cmd := &cobra.Command{
		Use:   "holders [NAME]",
		Short: "List the holders of a semaphore, or of all",
		Example: `  semctl holders backup --wide
  semctl holders --host batch-1`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.withClient(opts.runAll)(cmd, args)
			}
			return a.withSemaphore(opts.run)(cmd, args)
		},
	}
	define(cmd.Flags(), &opts.host, "host", "", nonEmpty, "list only the holders whose ID starts with this host `name`")
	cmd.Flags().BoolVar(&opts.wide, "wide", false, "also show fencing tokens and slots")
	return cmd
}

func (opts *holdersOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	list := grantListing(opts.wide)
	list.hidden = append(list.hidden, "SEMAPHORE")
	list.object = func(g grant) object { return holderObject(g.HolderInfo) }

	return list.print(out, func(yield func(grant, error) bool) {
		for holder, err := range c.Holders(ctx, args[0]) {
			isWanted := opts.host == "" || mayBeOf(holder.Holder, opts.host)
			if (isWanted || err != nil) && !yield(grant{args[0], holder}, err) {
				return
			}
		}
	})
}

func (opts *holdersOptions) runAll(ctx context.Context, c *client.Client, out *printer, _ []string) error {
	grants, err := findGrants(ctx, c, out, opts.host)
	if err != nil {
		return err
	}
	return grantListing(opts.wide).print(out, listOf(grants))
}

func grantListing(wide bool) listing[grant] {
	list := listing[grant]{
		header: row{"SEMAPHORE", "HOLDER", "PERMITS", "EXPIRES", "HELD", "LABEL", "GROUP", "COST", "TOKEN", "SLOT"},
		empty:  "no holders",
		row:    grantRow,
		object: grantObject,
	}
	if !wide {
		list.hidden = []string{"TOKEN", "SLOT"}
	}
	return list
}

func grantRow(g grant) row {
	var held any = g.Held
	if g.Token == 0 {
		held = "unknown" // Redis does not record when a raw client took its permit
	}
	return row{g.semaphore, g.Holder, g.Permits, g.Remaining, held, g.Label, g.Group, g.Cost, g.Token, g.Slot}
}

func grantObject(g grant) object {
	return append(object{{"semaphore", g.semaphore}}, holderObject(g.HolderInfo)...)
}
