package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

type infoOptions struct{ wide bool }

func newInfoCommand(a *app) *cobra.Command {
	var opts infoOptions
	cmd := &cobra.Command{
		Use:               "info NAME",
		Short:             "Show the usage, settings and counters of a semaphore",
		Example:           "  semctl info backup",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withSemaphore(opts.run),
	}
	cmd.Flags().BoolVar(&opts.wide, "wide", false, "also show the last fencing token, the rows that a fencing table needs, and the settings' revision")
	return cmd
}

func (opts *infoOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	info, err := c.Info(ctx, args[0])
	if err != nil {
		return err
	}
	return out.print(infoObject(info), formatInfo(info, opts.wide))
}

func formatInfo(info client.Info, wide bool) string {
	rows := []row{
		{"name", info.Name},
		{"capacity", info.Capacity},
		{"capacity set by", string(info.CapacitySource)},
		{"in use", info.InUse},
		{"available", info.Available},
	}
	rows = appendNonZero(rows, "over capacity", info.Excess)
	rows = appendNonZero(rows, "quarantined", info.Quarantined)
	rows = appendNonZero(rows, "missing permits", info.Missing)
	rows = appendNonZero(rows, "surplus permits", info.Surplus)
	rows = append(rows, row{"holders", info.Holders}, row{"waiters", info.Waiters})
	if info.Waiters > 0 {
		rows = append(rows, row{"wait reason", info.WaitReason})
	}
	rows = appendNonZero(rows, "waiters of lost nodes", info.LostNodeWaiters)

	var nextExpiry any = info.NextExpiry
	if info.NextExpiry == client.Forever {
		nextExpiry = "-"
	}
	rows = append(rows,
		row{"oldest wait", oldestWait(info)},
		row{"next expiry", nextExpiry},
		settingRow("default lease", info.Settings.Lease, "server default"),
		settingRow("max lease", info.Settings.MaxLease, "server default"),
		settingRow("max hold", info.Settings.MaxHold, "none"),
		settingRow("quarantine", info.Settings.Quarantine, "none"),
		settingRow("idle timeout", info.Settings.Idle, "none"),
	)
	rows = append(rows, schedulingRows(info)...)
	if wide {
		rows = append(rows, row{"last token", info.LastToken}, row{"fencing rows", info.FencingRows}, row{"revision", info.Revision})
	}
	rows = append(rows, counterRows(info.Counters)...)
	return formatTable(rows...)
}

// schedulingRows describes groups, the rate, the budget and a pause, if the semaphore uses them.
func schedulingRows(info client.Info) []row {
	rows := appendNonZero(nil, "groups", info.Groups)
	if limit := info.Settings.GroupLimit; limit != nil {
		rows = append(rows, row{"group limit", *limit})
	}
	if limit := info.Settings.MaxWaiters; limit != nil {
		rows = append(rows, row{"max waiters", *limit})
	}
	if rate := info.Settings.Rate; rate != nil {
		rows = append(rows, row{"rate", rate}, row{"rate burst", rate.Burst})
	}
	if budget := info.Settings.Budget; budget != nil {
		rows = append(rows, row{"budget", budget}, row{"budget burst", budget.Burst}, row{"budget available", info.BudgetAvailable})
	}
	if rate := info.Settings.GroupRate; rate != nil {
		rows = append(rows, row{"group rate", rate}, row{"group rate burst", rate.Burst})
	}
	if budget := info.Settings.GroupBudget; budget != nil {
		rows = append(rows, row{"group budget", budget}, row{"group budget burst", budget.Burst})
	}
	rows = appendNonZero(rows, "paused for", info.Paused)
	return appendNonZero(rows, "next start", info.NextStart)
}

func counterRows(c client.Counters) []row {
	rows := []row{
		{"immediate grants", c.GrantsImmediate},
		{"grants after waiting", c.GrantsWaited},
		{"refused", c.Refused},
		{"wait timeouts", c.WaitTimeouts},
		{"releases", c.Releases},
		{"renewals", c.Renewals},
		{"expirations", c.Expirations},
	}
	rows = appendNonZero(rows, "reconciled", c.Reconciled)
	rows = appendNonZero(rows, "total cost", c.CostTotal)
	return append(rows, row{"total wait time", c.WaitTotal}, row{"total hold time", c.HeldTotal})
}

func appendNonZero[T ~int64](rows []row, label string, value T) []row {
	if value == 0 {
		return rows
	}
	return append(rows, row{label, value})
}

func settingRow(label string, value *time.Duration, unset string) row {
	if value == nil {
		return row{label, unset}
	}
	return row{label, *value}
}

// oldestWait returns the cell for the age of the oldest waiter.
func oldestWait(info client.Info) any {
	if info.OldestWait < 0 {
		return "unknown"
	}
	return info.OldestWait
}
