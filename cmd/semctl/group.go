package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/internal/admin"
)

type groupOptions struct {
	override client.GroupOverride
	buckets  bucketFlags
}

func newGroupCommand(a *app) *cobra.Command {
	var opts groupOptions
	cmd := &cobra.Command{
		Use:   "group NAME GROUP",
		Short: "Set the limit, weight, rate or budget of a group",
		Long: `Give one group its own limit, weight, rate or budget, in place of the defaults
for all groups. The semaphore's overall rate and budget still apply.

GROUP is one name, and not a pattern. To change all groups, use "semctl resize
NAME" with --group-limit, --group-rate or --group-budget.`,
		Example:           "  semctl group llm acme --limit 40 --weight 2 --budget 200000/1m",
		ValidArgsFunction: a.complete(semaphoreNames),
		PreRunE: func(*cobra.Command, []string) (err error) {
			opts.override.Rate, opts.override.Budget, err = opts.buckets.values()
			if err == nil && opts.override == (client.GroupOverride{}) {
				return errors.New("--limit, --weight, --rate, --budget or --reset is required")
			}
			return err
		},
		RunE: a.withSemaphore(opts.run),
	}
	flags := cmd.Flags()
	define(flags, &opts.override.Limit, "limit", "", optional(semfile.ParseCount), "at most `n` permits for this group; 0 stops it")
	define(flags, &opts.override.Weight, "weight", "", optional(semfile.ParseWeight), "give this group `n` times the normal share, up to 100")
	opts.buckets.define(flags, bucketWording{zero: "the default", burst: "all"})
	flags.BoolVar(&opts.override.Reset, "reset", false, "remove the group's own settings")
	return cmd
}

func (opts *groupOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	name := args[0]
	group := args[1]
	advice := fmt.Sprintf("to limit all groups, use: semctl resize %s %s", shellQuote(name), opts.flagForAllGroups())
	if err := rejectGroupPattern(ctx, c, name, group, advice); err != nil {
		return err
	}

	err := c.SetGroup(ctx, name, group, opts.override)
	if errors.Is(err, client.ErrNoSemaphore) {
		err = changeMissing(ctx, c, out, name, admin.GroupChange(name, group, opts.override))
	}
	if err != nil {
		return err
	}

	subject := object{{"semaphore", name}}
	g, err := readGroup(ctx, c, name, group)
	if err != nil {
		return printUnread(out, append(subject, member{"group", group}), err)
	}
	text := fmt.Sprintf("%s; in use %d, waiters %d", formatValues(settings.GroupValues(g)), g.InUse, g.Waiters)
	return out.print(append(subject, groupObject(g)...), text)
}

// flagForAllGroups returns the flag of "semctl resize" that comes closest to the override.
func (opts *groupOptions) flagForAllGroups() string {
	override := opts.override
	switch {
	case override.Limit != nil && *override.Limit > 0: // as a --group-limit, 0 would mean the opposite
		return "--group-limit " + strconv.FormatInt(*override.Limit, 10)
	case override.Budget != nil:
		return "--group-budget N/TIME"
	case override.Rate != nil:
		return "--group-rate N/TIME"
	default:
		return "--group-limit N"
	}
}

// rejectGroupPattern returns an error with advice if the name of a group looks like a pattern. The server would take it
// literally, so the command would succeed without an effect. A group that really has such a name passes.
func rejectGroupPattern(ctx context.Context, c *client.Client, name, group, advice string) error {
	if !semfile.LooksLikePattern(group) {
		return nil
	}
	_, found, err := c.FindGroup(ctx, name, group)
	if found || err != nil {
		return err
	}
	return exitErrorf(exitUsage, "there is no group %q, and a group cannot be a pattern; %s", group, advice)
}

// readGroup returns the state of a group, even if the server does not list it because it is unused and has no override.
func readGroup(ctx context.Context, c *client.Client, name, group string) (client.GroupInfo, error) {
	g, found, err := c.FindGroup(ctx, name, group)
	if found || err != nil {
		return g, err
	}

	info, err := c.Info(ctx, name)
	if err != nil {
		return client.GroupInfo{}, err
	}
	g = client.GroupInfo{Group: group, Limit: client.NoLimit, OwnLimit: client.NoLimit, Weight: 1, WaitReason: client.WaitNone}
	if info.Settings.GroupLimit != nil {
		g.Limit = *info.Settings.GroupLimit
	}
	g.Rate = info.Settings.GroupRate
	g.Budget = info.Settings.GroupBudget
	if g.Budget != nil {
		g.BudgetAvailable = g.Budget.Burst // the server would list it if its bucket were not full
	}
	return g, nil
}
