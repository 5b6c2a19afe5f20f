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
}

func newPauseCommand(a *app) *cobra.Command {
	var opts pauseOptions
	return &cobra.Command{
		Use:   "pause NAME TIME",
		Short: "Stop granting permits for a time",
		Long: `Stop granting permits for a time. Holders keep their permits, and waiters keep
their positions. If pauses overlap, the latest end counts. A time of 0 resumes.`,
		Example:           "  semctl pause llm 20s",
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
}

func (opts *pauseOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	remaining, err := c.Pause(ctx, opts.name, opts.duration)
	if err != nil {
		return err
	}

	o := object{{"semaphore", opts.name}}.with(wire.Pause{PausedMS: millis(remaining)})
	if remaining == 0 {
		return out.print(o, "resumed")
	}
	return out.print(o, "paused for "+termtext.FormatDuration(remaining))
}
