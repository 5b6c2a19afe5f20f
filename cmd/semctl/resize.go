package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
)

const resizeHelp = `Change the capacity, the given settings, or both. The value 0 or none switches a
setting off.

Clients can state a capacity when they acquire. Once you set one here, the
server ignores theirs until you undo that with --reset. If a template has a
capacity for the semaphore, --reset applies that one.

Shrinking never revokes permits: new grants wait until enough are released. But
a waiter that needs more than the new capacity fails. Capacity 0 pauses the
semaphore and keeps its queue.

A semaphore that was created by an acquire is deleted when idle. Its first
resize makes it permanent, unless you use --idle. --glob also keeps an idle
time that a template has chosen.

--glob changes only existing semaphores. For future ones, change the capacity in
your code or the server's configuration too.`

type resizeOptions struct {
	name     string
	capacity int64 // or client.KeepCapacity or client.ResetCapacity
	reset    bool
	changes  settingsFlags
	glob     bool   // name is a pattern
	from     *int64 // nil for any capacity
	dryRun   bool
}

func newResizeCommand(a *app) *cobra.Command {
	var opts resizeOptions
	cmd := &cobra.Command{
		Use:   "resize NAME [CAPACITY]",
		Short: "Change the capacity and settings of semaphores",
		Long:  resizeHelp,
		Example: `  semctl resize backup 5
  semctl resize backup --reset

  # Change the rate, and switch the budget off
  semctl resize llm --rate 1900/1m --budget 0

  # From 5 to 3 for all customers, except those that have another number
  semctl resize --glob 'api:*' 3 --from 5`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.parse(args); err != nil {
				return err
			}
			if opts.glob {
				return a.withSettings(cmd, opts.runGlob)
			}
			return a.withSemaphore(opts.run)(cmd, args)
		},
	}
	flags := cmd.Flags()
	opts.changes.define(flags)
	flags.BoolVar(&opts.reset, "reset", false, "give the capacity back to the clients, or to the template")
	flags.BoolVar(&opts.glob, "glob", false, "resize all semaphores that match NAME as a glob pattern")
	define(flags, &opts.from, "from", "", optional(semfile.ParseCount), "with --glob, resize only those whose capacity is `n`")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "with --glob, check and print the changes, but do not make them")
	return cmd
}

// parse completes the options with the arguments, and validates them.
func (opts *resizeOptions) parse(args []string) (err error) {
	opts.name = args[0]
	opts.capacity = client.KeepCapacity
	if len(args) > 1 {
		opts.capacity, err = parseArg("capacity", args[1], semfile.ParseCount)
		if err != nil {
			return err
		}
	}
	if err := opts.changes.complete(); err != nil {
		return err
	}

	switch {
	case opts.reset && (len(args) > 1 || opts.glob):
		return errors.New("--reset works with neither a CAPACITY nor --glob")
	case opts.reset:
		opts.capacity = client.ResetCapacity
	case opts.capacity == client.KeepCapacity && opts.changes.Settings == (client.Settings{}):
		return errors.New("nothing to change; give a CAPACITY, or a setting such as --rate")
	}
	if !opts.glob && (opts.from != nil || opts.dryRun) {
		return errors.New("--from and --dry-run require --glob")
	}
	return nil
}

func (opts *resizeOptions) run(ctx context.Context, c *client.Client, out *printer, _ []string) error {
	// Only the notice needs this, so a user who may not read the semaphore can still resize it.
	before, err := c.Info(ctx, opts.name)
	switch {
	case errors.Is(err, client.ErrNoSemaphore) && !opts.reset:
		err = changeMissing(ctx, c, out, opts.name, admin.ResizeChange(opts.name, opts.capacity, opts.changes.Settings))
	case err == nil, errors.Is(err, &client.Error{Code: "NOPERM"}):
		_, err = c.Resize(ctx, opts.name, opts.capacity, opts.changes.Settings)
	}
	if err != nil {
		return err
	}
	logEndedHolders(ctx, out, settings.HoldLimitsOf(c, before, opts.changes.Settings), false)
	if err := printSettings(ctx, c, out, opts.name); err != nil {
		return err
	}
	switch {
	case opts.reset:
		logReset(ctx, c, out, opts.name)
	case settings.OverrulesClients(before, opts.capacity):
		opts.logOverruled(out)
	}
	return nil
}

// logReset says who sets the capacity after a reset, if the user may read that.
func logReset(ctx context.Context, c *client.Client, out *printer, name string) {
	info, err := c.Info(ctx, name)
	if err != nil {
		return
	}
	text := "the capacity is that of the template again"
	if info.CapacitySource == client.CapacityFromClients {
		text = fmt.Sprintf("the clients set the capacity again; it stays at %d until a request with another gets a permit", info.Capacity)
	}
	out.log(object{{"event", "reset"}, {"capacity_source", string(info.CapacitySource)}}, text)
}

// logOverruled says that the clients no longer set the capacity, and how to give it back to them.
func (opts *resizeOptions) logOverruled(out *printer) {
	verb := "overrules"
	if opts.dryRun {
		verb = "would overrule"
	}

	const undo = `to undo that, run "semctl resize NAME --reset"`
	out.log(object{{"event", "overruled"}}, fmt.Sprintf("this %s the capacity in your code from now on; %s", verb, undo))
}

func (opts *resizeOptions) runGlob(ctx context.Context, server *settings.Server, out *printer) error {
	resize := settings.Resize{Pattern: opts.name, From: opts.from, Capacity: opts.capacity, Settings: opts.changes.Settings}
	plan, err := server.PlanResize(ctx, resize)
	if err != nil {
		return err
	}
	if len(plan.Diffs)+plan.Unchanged+plan.Spared == 0 {
		return noMatchError(opts.name)
	}
	if err := plan.Validate(ctx); err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}

	logEndedHolders(ctx, out, plan.HoldLimits, opts.dryRun)

	report := &resizeReport{out: out}
	if opts.dryRun {
		for _, diff := range plan.Diffs {
			if err := report.print(diff); err != nil {
				return err
			}
		}
		report.logSummary(plan, opts)
		return nil
	}

	unknown, err := plan.Apply(ctx, report.print)
	if err != nil {
		return explainPartial(out, err, report.updated, unknown, "run the command again")
	}
	report.logSummary(plan, opts)
	return nil
}

// resizeReport prints the changes of "resize --glob", one semaphore per line, and counts them.
type resizeReport struct {
	out       *printer
	updated   int
	permanent int
}

func (r *resizeReport) print(diff settings.Diff) error {
	r.updated++
	if diff.Permanent {
		r.permanent++
	}

	var texts []string
	var changes []object
	for _, v := range diff.Values {
		texts = append(texts, formatValueDiff(v, false))
		changes = append(changes, valueDiffObject(v))
	}
	o := object{{"semaphore", diff.Name}, {"action", "update"}, {"changes", changes}}
	return r.out.print(o, termtext.Quote(diff.Name)+": "+strings.Join(texts, ", "))
}

func (r *resizeReport) logSummary(plan *settings.ResizePlan, opts *resizeOptions) {
	text := fmt.Sprintf("%d updated, %d unchanged", r.updated, plan.Unchanged)
	if opts.dryRun {
		text = fmt.Sprintf("dry run: %d to update, %d unchanged", r.updated, plan.Unchanged)
	}
	if opts.from != nil {
		text += fmt.Sprintf(", %d spared by --from", plan.Spared)
	}
	switch {
	case r.permanent > 0 && opts.dryRun:
		text += fmt.Sprintf("; up to %d would become permanent, unless you add --idle", r.permanent)
	case r.permanent > 0:
		text += fmt.Sprintf("; %d made permanent, which --idle undoes", r.permanent)
	}
	r.out.log(object{
		{"event", "summary"}, {"dry_run", opts.dryRun}, {"updated", r.updated}, {"unchanged", plan.Unchanged}, {"spared", plan.Spared},
		{"permanent", r.permanent},
	}, text)

	if plan.OverrulesClients {
		opts.logOverruled(r.out)
	}
}
