package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
)

type createOptions struct {
	capacity int64
	create   client.CreateOptions
	settings settingsFlags
	confirm  confirmation
}

func newCreateCommand(a *app) *cobra.Command {
	var opts createOptions
	cmd := &cobra.Command{
		Use:   "create NAME CAPACITY",
		Short: "Create a semaphore",
		Long: `Create a semaphore. It is permanent unless you set --idle.

The command succeeds if the semaphore already exists with the given settings,
and exits with status 1 if they differ.`,
		Example: `  semctl create backup 3 --lease 1m --max-hold 2h

  # 100 calls at once, and 950 calls and 1.8 million LLM tokens a minute
  semctl create llm 100 --rate 950/1m --budget 1800000/1m`,
		ValidArgsFunction: cobra.NoFileCompletions,
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			opts.capacity, err = parseArg("capacity", args[1], semfile.ParseCount)
			if err != nil {
				return err
			}
			return opts.settings.complete()
		},
		RunE: a.withSemaphore(opts.run),
	}
	opts.settings.define(cmd.Flags())
	cmd.Flags().BoolVar(&opts.create.IfAbsent, "if-absent", false, "succeed even if the semaphore exists with other settings")
	define(cmd.Flags(), &opts.create.MinToken, "min-token", "", semfile.ParseMinToken,
		"raise fencing tokens above `n` (in cluster mode, for all semaphores); cannot be undone")
	opts.confirm.define(cmd)
	return cmd
}

func (opts *createOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	if opts.create.MinToken != 0 {
		operation := fmt.Sprintf("raise all future fencing tokens above %d", opts.create.MinToken)
		if err := opts.confirm.ask(ctx, operation); err != nil {
			return err
		}
	}

	opts.create.Settings = opts.settings.Settings
	if err := c.Create(ctx, args[0], opts.capacity, opts.create); err != nil {
		return err
	}
	return printSettings(ctx, c, out, args[0])
}
