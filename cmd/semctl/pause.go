package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/wire"
)

type pauseOptions struct {
	glob     bool          // NAME is a pattern
	duration time.Duration // 0 resumes
	group    *string       // nil for the whole semaphore; "" is the default group
}

func newPauseCommand(a *app) *cobra.Command {
	var opts pauseOptions
	cmd := &cobra.Command{
		Use:   "pause NAME TIME",
		Short: "Stop granting permits for a time",
		Long: `Stop granting permits for a time. Holders keep their permits, and waiters keep
their positions. A new pause cannot shorten an earlier one. TIME 0 resumes.`,
		SuggestFor:        []string{"resume", "unpause"},
		Example:           "  semctl pause llm 20s\n  semctl pause llm 1m --group acme\n  semctl pause --glob '*' 24h",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			opts.duration, err = parseArg("time", args[1], durationAtLeast(0))
			if err != nil {
				return err
			}
			if opts.glob {
				return a.withClient(opts.runGlob)(cmd, args)
			}
			return a.withSemaphore(opts.run)(cmd, args)
		},
	}
	anyText := func(s string) (string, error) { return s, nil }
	define(cmd.Flags(), &opts.group, "group", "", optional(anyText), "pause only the group with this `name`")
	cmd.Flags().BoolVar(&opts.glob, "glob", false, "pause all semaphores that match NAME as a glob pattern")
	return cmd
}

func (opts *pauseOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	if opts.group != nil {
		if err := rejectGroupPattern(ctx, c, name, *opts.group, "to pause all groups, leave out --group"); err != nil {
			return err
		}
	}
	_, infoErr := c.Info(ctx, name) // only for the notice, so any other error does not matter
	if errors.Is(infoErr, client.ErrUnavailable) {
		return infoErr
	}
	remaining, err := opts.pause(ctx, c, name)
	if err != nil {
		return err
	}
	if errors.Is(infoErr, client.ErrNoSemaphore) {
		logCreated(out, name)
	}
	return opts.print(out, name, remaining)
}

func (opts *pauseOptions) runGlob(ctx context.Context, c *client.Client, out *printer, args []string) error {
	var names []string
	for name, err := range c.Names(ctx, args[0]) {
		if err != nil {
			return err
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return noMatchError(args[0])
	}

	changed := 0
	pause := func(ctx context.Context, name string) (time.Duration, error) { return opts.pause(ctx, c, name) }
	unknown, err := settings.ForEach(ctx, names, func(name string) string { return name }, pause, func(name string, remaining time.Duration) error {
		changed++
		return opts.print(out, name, remaining)
	})
	if err != nil {
		return explainPartial(out, err, changed, unknown, "run the command again")
	}
	return nil
}

func (opts *pauseOptions) pause(ctx context.Context, c *client.Client, name string) (remaining time.Duration, err error) {
	if opts.group == nil {
		return c.Pause(ctx, name, opts.duration)
	}
	return c.PauseGroup(ctx, name, *opts.group, opts.duration)
}

func (opts *pauseOptions) print(out *printer, name string, remaining time.Duration) error {
	o := object{{"semaphore", name}}
	if opts.group != nil {
		o = append(o, member{"group", *opts.group})
	}
	o = o.with(wire.Pause{PausedMS: millis(remaining)})
	text := "paused for " + termtext.FormatDuration(remaining)
	if remaining == 0 {
		text = "resumed"
	}
	if opts.glob {
		text = termtext.Quote(name) + ": " + text
	}
	return out.print(o, text)
}
