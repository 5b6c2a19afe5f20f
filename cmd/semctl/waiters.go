package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
)

func newWaitersCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "waiters NAME",
		Short:             "List the queue of a semaphore, and why each request waits",
		Example:           "  semctl waiters backup",
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE:              a.withSemaphore(runWaiters),
	}
}

func runWaiters(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	var reasons waitReasons
	if !out.json {
		// The list is useful without the reasons, which need further permissions.
		err := reasons.read(ctx, c, name)
		if err != nil && !errors.Is(err, &client.Error{Code: "NOPERM"}) {
			return err
		}
	}

	// The server lists each group in queue order, so counting its waiters yields their positions.
	positions := map[string]int{}
	waiterRow := func(w client.WaiterInfo) row {
		positions[w.Group]++
		reason := cmp.Or(reasons.groups[w.Group], reasons.semaphore)
		return row{positions[w.Group], w.Holder, reason, w.Permits, w.Waited, w.Remaining, w.Label, w.Group, unlessZero(w.Priority), w.Cost}
	}

	list := listing[client.WaiterInfo]{
		header: row{"POSITION", "HOLDER", "WAIT REASON", "PERMITS", "WAITED", "TIMEOUT", "LABEL", "GROUP", "PRIORITY", "COST"},
		empty:  "no waiters",
		row:    waiterRow,
		object: waiterObject,
	}
	return list.print(out, c.Waiters(ctx, name))
}

// waitReasons says why the requests of a semaphore wait. All requests of a group wait for the same reason.
type waitReasons struct {
	semaphore client.WaitReason
	groups    map[string]client.WaitReason // only those with waiters
}

func (r *waitReasons) read(ctx context.Context, c *client.Client, name string) error {
	info, err := c.Info(ctx, name)
	if err != nil {
		return err
	}
	r.semaphore = info.WaitReason
	if info.Waiters == 0 || info.Groups <= 1 {
		return nil
	}

	r.groups = map[string]client.WaitReason{}
	for g, err := range c.Groups(ctx, name) {
		if err != nil {
			return err
		}
		if g.Waiters > 0 {
			r.groups[g.Group] = g.WaitReason
		}
	}
	return nil
}
