package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/startup"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

type listOptions struct {
	pattern string
	wide    bool
}

func newListCommand(a *app) *cobra.Command {
	var opts listOptions
	cmd := &cobra.Command{
		Use:               "list [PATTERN]",
		Short:             "List semaphores, and why their requests wait",
		Long:              "List all semaphores, or those whose names match a glob pattern.",
		Example:           "  semctl list 'customer:*'",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.pattern = optionalArg(args, "*")
			return a.withClient(cmd, opts.run)
		},
	}
	cmd.Flags().BoolVar(&opts.wide, "wide", false, "also show available permits, holders and pauses")
	return cmd
}

func (opts *listOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	list := listing[client.Info]{
		header: row{"NAME", "CAPACITY", "IN USE", "WAITERS", "OLDEST WAIT", "WAIT REASON", "AVAILABLE", "HOLDERS", "PAUSED"},
		empty:  noSemaphores(opts.pattern),
		sorted: true,
		row:    semaphoreRow,
		object: infoObject,
	}
	if !opts.wide {
		list.hidden = []string{"AVAILABLE", "HOLDERS", "PAUSED"}
	}
	return list.print(out, c.Semaphores(ctx, opts.pattern))
}

func semaphoreRow(info client.Info) row {
	var oldest any = "-"
	if info.Waiters > 0 {
		oldest = oldestWait(info)
	}

	// A recovery stops all grants. Show it even if there are no waiters, because requests without WAIT are refused too.
	var reason any = info.WaitReason
	if info.Recovery != 0 {
		reason = "recovery"
	}
	return row{
		info.Name, info.Capacity, info.InUse, info.Waiters, oldest, reason,
		info.Available, info.Holders, unlessZero(info.Paused),
	}
}

// noSemaphores returns the note for an empty result. It names the pattern, which may have been meant as a file name.
func noSemaphores(pattern string) string {
	if pattern == "*" {
		return "no semaphores"
	}
	return "no semaphores match the pattern " + termtext.Quote(startup.HidePasswords(pattern))
}
