package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type pauseOptions struct {
	name     string
	duration time.Duration // 0 resumes
	group    *string       // nil for the whole semaphore; "" is the default group
}

func newPauseCommand(a *app) *cobra.Command {
	var opts pauseOptions
	cmd := &cobra.Command{
		Use:   "pause NAME TIME",
		Short: "Stop granting permits for a time",
		Long: `Stop granting permits for a time. Holders keep their permits, and waiters keep
their positions. A shorter pause does not end a longer one, but 0 resumes.`,
		Example:           "  semctl pause llm 20s\n  semctl pause llm 1m --group acme",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			duration, err := parseArg("time", args[1], durationAtLeast(0))
			if err != nil {
				return err
			}
			opts.name = args[0]
			opts.duration = duration
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	anyText := func(s string) (string, error) { return s, nil }
	define(cmd.Flags(), &opts.group, "group", "", optional(anyText), "pause only the group with this `name`")
	return cmd
}

func (opts *pauseOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	o := object{{"semaphore", opts.name}}
	var remaining time.Duration
	var err error
	if opts.group == nil {
		remaining, err = c.Pause(ctx, opts.name, opts.duration)
	} else {
		o = append(o, member{"group", *opts.group})
		remaining, err = c.PauseGroup(ctx, opts.name, *opts.group, opts.duration)
	}
	if err != nil {
		return err
	}

	o = o.with(wire.Pause{PausedMS: millis(remaining)})
	if remaining == 0 {
		return out.print(o, "resumed")
	}
	return out.print(o, "paused for "+termtext.FormatDuration(remaining))
}
