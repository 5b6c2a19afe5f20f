package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
)

type groupOptions struct {
	name     string
	group    string
	override client.GroupOverride
	buckets  bucketFlags
}

func newGroupCommand(a *app) *cobra.Command {
	var opts groupOptions
	cmd := &cobra.Command{
		Use:   "group NAME GROUP",
		Short: "Set the limit, weight, rate or budget of a group",
		Long: `Set the limit, weight, rate or budget of a group. Its limit replaces the
semaphore's --group-limit. Its rate and budget apply in addition to those of
the semaphore.`,
		Example:           "  semctl group llm acme --limit 40 --weight 2 --budget 200000/1m",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			opts.override.Rate, opts.override.Budget, err = opts.buckets.values()
			if err != nil {
				return err
			}
			if opts.override == (client.GroupOverride{}) {
				return errors.New("--limit, --weight, --rate, --budget or --reset is required")
			}
			opts.name = args[0]
			opts.group = args[1]
			return a.withSemaphore(cmd, opts.name, opts.run)
		},
	}
	flags := cmd.Flags()
	define(flags, &opts.override.Limit, "limit", "", optional(semfile.ParseCount), "at most `n` permits for this group; 0 stops it")
	define(flags, &opts.override.Weight, "weight", "", optional(semfile.ParseWeight), "give it the share of `n` groups, up to 100")
	opts.buckets.define(flags)
	flags.BoolVar(&opts.override.Reset, "reset", false, "remove the previous override")
	return cmd
}

func (opts *groupOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	if err := c.SetGroup(ctx, opts.name, opts.group, opts.override); err != nil {
		return err
	}
	return out.print(object{{"semaphore", opts.name}, {"group", opts.group}}, "updated")
}
