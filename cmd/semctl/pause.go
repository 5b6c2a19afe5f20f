package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

func (a *app) pauseCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "pause NAME TIME",
		Short: "Stop granting permits for a time",
		Long: `Stop granting permits for a time. Holders keep their permits, and waiters keep
their positions. If pauses overlap, the latest end counts. A time of 0 resumes.`,
		Example:           "  semctl pause llm 20s",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			d, err := durationAtLeast(0)(args[1])
			if err != nil {
				return exitErrorf(exitUsage, "invalid time %q: %w", args[1], err)
			}
			left, err := c.Pause(ctx, args[0], d)
			if err != nil {
				return err
			}
			text := "resumed"
			if left > 0 {
				text = "paused for " + termtext.FormatDuration(left)
			}
			return a.print(object{{"semaphore", args[0]}}.with(wire.Pause{PausedMS: millis(left)}), text)
		}),
	}
}
