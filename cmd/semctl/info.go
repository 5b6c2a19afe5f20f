package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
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
