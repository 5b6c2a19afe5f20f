package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) groupCommand() *cobra.Command {
	var override client.GroupOverride
	cmd := &cobra.Command{
		Use:               "group NAME GROUP",
		Short:             "Override the limit or the weight of a group",
		Example:           "  semctl group llm acme --limit 40 --weight 2",
		ValidArgsFunction: a.complete(semaphoreNames),
		PreRunE: func(*cobra.Command, []string) error {
			if override == (client.GroupOverride{}) {
				return errors.New("--limit, --weight or --reset is required")
			}
			return nil
		},
		RunE: a.withSemaphore(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.SetGroup(ctx, args[0], args[1], override); err != nil {
				return err
			}
			return a.print(object{{"semaphore", args[0]}, {"group", args[1]}}, "updated")
		}),
	}
	define(cmd.Flags(), &override.Limit, "limit", "", optional(intAtLeast(0)), "at most `n` permits for this group; 0 pauses it")
	define(cmd.Flags(), &override.Weight, "weight", "", optional(intAtLeast(1)), "give it the share of `n` groups, up to 100")
	cmd.Flags().BoolVar(&override.Reset, "reset", false, "remove the previous override")
	return cmd
}
