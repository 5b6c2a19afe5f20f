package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

func (a *app) infoCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "info NAME",
		Short:             "Show the usage, settings and counters of a semaphore",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			info, err := c.Info(ctx, args[0])
			if err != nil {
				return err
			}
			return a.print(fieldsObject(info), formatInfo(info))
		}),
	}
}

func formatInfo(info client.Fields) string {
	rows := []row{{"name", info.Text("name")}}
	count := func(label, field string) { rows = append(rows, row{label, info.Int(field)}) }
	unlessZero := func(label, field string) {
		if info.Int(field) != 0 {
			count(label, field)
		}
	}
	duration := func(label, field, unset string) {
		if ms := info.Int(field); ms < 0 {
			rows = append(rows, row{label, unset})
		} else {
			rows = append(rows, row{label, time.Duration(ms) * time.Millisecond})
		}
	}
	count("capacity", "capacity")
	count("in use", "in_use")
	count("available", "available")
	unlessZero("over capacity", "excess")
	unlessZero("quarantined", "quarantined")
	unlessZero("missing permits", "missing")
	unlessZero("surplus permits", "surplus")
	count("holders", "holders")
	count("waiters", "waiters")
	unlessZero("disconnected waiters", "orphans")
	duration("oldest wait", "oldest_wait_ms", "-")
	duration("next expiry", "next_expiry_ms", "-")
	count("last token", "last_token")
	count("fencing rows", "rows")

	duration("default lease", "lease", "server default")
	duration("max lease", "maxlease", "server default")
	duration("max hold", "maxhold", "none")
	duration("quarantine", "quarantine", "none")
	duration("idle timeout", "idle", "none")

	rows = append(rows, schedulingRows(info)...)

	count("immediate grants", "grants_immediate")
	count("grants after waiting", "grants_waited")
	count("refused", "refused")
	count("wait timeouts", "wait_timeouts")
	count("releases", "releases")
	count("renewals", "renewals")
	count("expirations", "expirations")
	unlessZero("reconciled", "reconciled")
	duration("total wait time", "wait_ms_total", "-")
	duration("total hold time", "held_ms_total", "-")
	return formatTable(rows...)
}

// schedulingRows describes groups, the rate and a pause, if the semaphore uses them.
func schedulingRows(info client.Fields) (rows []row) {
	duration := func(field string) time.Duration { return time.Duration(info.Int(field)) * time.Millisecond }
	add := func(label, field string, value any) {
		if info.Int(field) > 0 {
			rows = append(rows, row{label, value})
		}
	}
	add("groups", "groups", info.Int("groups"))
	add("group limit", "grouplimit", info.Int("grouplimit"))
	add("max waiters", "maxwaiters", info.Int("maxwaiters"))
	add("rate", "rate", fmt.Sprintf("%d/%s", info.Int("rate"), termtext.FormatDuration(duration("rate_period_ms"))))
	add("paused for", "paused_ms", duration("paused_ms"))
	add("next start", "next_start_ms", duration("next_start_ms"))
	return rows
}
