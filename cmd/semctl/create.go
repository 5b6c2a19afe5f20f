package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
)

type createOptions struct {
	name     string
	capacity int64
	create   client.CreateOptions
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
		Example:           "  semctl create backup 3 --lease 1m --max-hold 2h",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			capacity, err := parseArg("capacity", args[1], intAtLeast(0))
			if err != nil {
				return err
			}
			opts.name = args[0]
			opts.capacity = capacity
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	defineSettings(cmd.Flags(), &opts.create.Settings)
	cmd.Flags().BoolVar(&opts.create.IfAbsent, "if-absent", false, "succeed even if the semaphore exists with other settings")
	define(cmd.Flags(), &opts.create.MinToken, "min-token", "", intAtLeast(0),
		"raise fencing tokens above `n` (in cluster mode, for all semaphores); cannot be undone")
	opts.confirm.define(cmd)
	return cmd
}

func (opts *createOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	if opts.create.MinToken != 0 {
		operation := fmt.Sprintf("raise all future fencing tokens above %d", opts.create.MinToken)
		if err := opts.confirm.ask(ctx, operation); err != nil {
			return err
		}
	}

	if err := c.Create(ctx, opts.name, opts.capacity, opts.create); err != nil {
		return err
	}
	return out.print(object{{"semaphore", opts.name}, {"capacity", opts.capacity}}, "ready")
}

// defineSettings adds the flags that create and resize share.
func defineSettings(flags *pflag.FlagSet, s *client.Settings) {
	parse := optional(durationAtLeast(0))
	define(flags, &s.Lease, "lease", "", parse, "default lease `time`")
	define(flags, &s.MaxLease, "max-lease", "", parse, "maximum lease `time` that a client may request")
	define(flags, &s.MaxHold, "max-hold", "", parse, "maximum `time` to hold a permit, including renewals")
	define(flags, &s.Quarantine, "quarantine", "", parse, "`time` before an expired permit is granted again")
	define(flags, &s.Idle, "idle", "", parse, "delete the semaphore after this much idle `time`")
	define(flags, &s.GroupLimit, "group-limit", "", optional(intAtLeast(0)), "at most `n` permits per group; 0 for no limit")
	define(flags, &s.MaxWaiters, "max-waiters", "", optional(intAtLeast(0)), "at most `n` waiters per group; 0 for no limit")
	define(flags, &s.Rate, "rate", "", optional(parseRate), "grant at most `n/time` permits, such as 95/1m; 0 for no limit")
}

func parseRate(s string) (client.Rate, error) {
	if s == "0" {
		return client.Rate{}, nil
	}
	count, length, _ := strings.Cut(s, "/")
	permits, permitsErr := intAtLeast(1)(count)
	period, periodErr := durationAtLeast(time.Millisecond)(length)
	if permitsErr != nil || periodErr != nil {
		return client.Rate{}, errors.New("must be permits per period, such as 95/1m or 10/1s, or 0")
	}
	return client.Rate{Permits: permits, Period: period}, nil
}
