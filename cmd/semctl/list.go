package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "list [PATTERN]",
		Short:             "List semaphores",
		Long:              "List all semaphores, or those whose names match a glob pattern.",
		Example:           "  semctl list 'customer:*'",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			list := listing[client.Fields]{
				header: row{"NAME", "CAPACITY", "IN USE", "AVAILABLE", "HOLDERS", "WAITERS", "OLDEST WAIT"},
				empty:  "no semaphores",
				sorted: true,
				format: func(f client.Fields) (object, row) {
					var oldest any = "-"
					if f.Int("waiters") > 0 {
						oldest = time.Duration(f.Int("oldest_wait_ms")) * time.Millisecond
					}
					return fieldsObject(f),
						row{f.Text("name"), f.Int("capacity"), f.Int("in_use"), f.Int("available"), f.Int("holders"), f.Int("waiters"), oldest}
				},
			}
			return list.print(a, c.Semaphores(ctx, optionalArg(args, "*")))
		}),
	}
}
