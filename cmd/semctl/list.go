package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/startup"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

type listOptions struct{ wide bool }

func newListCommand(a *app) *cobra.Command {
	var opts listOptions
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List semaphores, and why their requests wait",
		Long: `List all semaphores, or those whose names match a glob pattern.

WAIT REASON also names a pause or another obstacle while nobody waits.`,
		Example:           "  semctl list 'customer:*'",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withClient(opts.run),
	}
	cmd.Flags().BoolVar(&opts.wide, "wide", false, "also show available permits, holders and pauses")
	return cmd
}

func (opts *listOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	pattern := optionalArg(args, "*")
	list := listing[client.Info]{
		header: row{"NAME", "CAPACITY", "IN USE", "WAITERS", "OLDEST WAIT", "WAIT REASON", "AVAILABLE", "HOLDERS", "PAUSED"},
		empty:  noSemaphores(pattern),
		sorted: true,
		row:    semaphoreRow,
		object: infoObject,
	}
	if !opts.wide {
		list.hidden = []string{"AVAILABLE", "HOLDERS", "PAUSED"}
	}
	return list.print(out, c.Semaphores(ctx, pattern))
}

func semaphoreRow(info client.Info) row {
	var oldest any = "-"
	if info.Waiters > 0 {
		oldest = oldestWait(info)
	}

	return row{
		info.Name, info.Capacity, info.InUse, info.Waiters, oldest, obstacle(info),
		info.Available, info.Holders, unlessZero(info.Paused),
	}
}

// obstacle returns the wait reason to show. The server names one only if there are waiters. But requests without WAIT are
// refused too, so a semaphore that grants nothing must not look free.
func obstacle(info client.Info) client.WaitReason {
	hasReason := info.WaitReason != client.WaitNone
	if hasReason && info.WaitReason != client.WaitCapacity {
		return info.WaitReason
	}

	isFull := info.InUse >= info.Capacity // or stopped, with the capacity 0
	noneIsFree := !isFull && info.Available == 0
	switch {
	case info.Paused > 0:
		return client.WaitPause
	case noneIsFree && info.Quarantined > 0:
		return "quarantine"
	case noneIsFree && info.Missing > 0:
		return "missing"
	case isFull:
		return client.WaitCapacity
	case hasReason || info.NextStart == 0:
		return info.WaitReason
	case info.Settings.Rate == nil:
		return client.WaitBudget
	case info.Settings.Budget != nil && info.BudgetAvailable <= 0:
		return client.WaitBudget
	default:
		return client.WaitRate
	}
}

// noSemaphores returns the note for an empty result. It names the pattern, which may have been meant as a file name.
func noSemaphores(pattern string) string {
	if pattern == "*" {
		return "no semaphores"
	}
	return "no semaphores match the pattern " + termtext.Quote(startup.HidePasswords(pattern))
}
