package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

type applyOptions struct {
	files    []string
	entries  []semfile.Entry // of all files
	dryRun   bool
	exitCode bool
	prune    bool
	unlisted string // a pattern; "" unless the flag is given
	confirm  confirmation
}

func newApplyCommand(a *app) *cobra.Command {
	var opts applyOptions
	cmd := &cobra.Command{
		Use:   "apply -f FILE [flags]",
		Short: "Make semaphores match a YAML file",
		Long: `Create or change the semaphores that a file lists, and print the changes. The
file has the form that semctl export writes. Holders keep their permits, unless
they are too old for a lower max-hold. apply names those.

If the file lists a semaphore but omits one of its settings, that setting is
switched off, except for min-token, which can only rise. Semaphores that the
file does not list stay unchanged, and so do groups, unless you add --prune.

The server checks all changes before the first is made.`,
		Example: `  semctl apply -f semaphores.yaml
  semctl apply -f a.yaml -f b.yaml --dry-run --exit-code --unlisted '*'
  semctl export --addr old | semctl apply --addr new -f -`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unexpected argument %q; name each file with -f", args[0])
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(opts.files) == 0 {
				return errors.New("--file is required")
			}
			if opts.exitCode && !opts.dryRun {
				return errors.New("--exit-code requires --dry-run")
			}
			if err := opts.readFiles(); err != nil {
				return &exitError{exitUsage, err}
			}
			return a.withSettings(cmd, opts.run)
		},
	}
	flags := cmd.Flags()
	flags.VarP(repeatable(opts.addFile), "file", "f", "settings `file`, or - for stdin; can be repeated")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "check and print the changes, but do not make them")
	flags.BoolVar(&opts.exitCode, "exit-code", false, "with --dry-run, exit with status 1 if there is a difference")
	flags.BoolVar(&opts.prune, "prune", false, "remove the group overrides that the file lacks, for the semaphores that it lists")
	define(flags, &opts.unlisted, "unlisted", "", unlistedPattern, "also name the permanent semaphores that match this `pattern`, but are in no file")
	opts.confirm.define(cmd)
	return cmd
}

// unlistedPattern rejects what looks like a flag. Otherwise "--unlisted --dry-run" would change the server.
func unlistedPattern(s string) (string, error) {
	if strings.HasPrefix(s, "-") {
		return "", errors.New(`needs a pattern, such as '*'; write a leading "-" as "[-]"`)
	}
	return nonEmpty(s)
}

func (opts *applyOptions) addFile(path string) error {
	if _, err := nonEmpty(path); err != nil {
		return err
	}
	if slices.Contains(opts.files, path) {
		return errors.New("is given twice")
	}
	opts.files = append(opts.files, path)
	return nil
}

func (opts *applyOptions) readFiles() error {
	for _, path := range opts.files {
		entries, err := readSettingsFile(path)
		if err != nil {
			return err
		}
		opts.entries = append(opts.entries, entries...)
	}
	return semfile.CheckDistinct(opts.entries)
}

func readSettingsFile(path string) ([]semfile.Entry, error) {
	if path == "-" {
		return semfile.ParseFile("stdin", os.Stdin)
	}

	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // read-only

	entries, err := semfile.ParseFile(path, file)
	if err != nil && parsesAs(path, backupfile.Verify) {
		return nil, fmt.Errorf("%s is a backup, not a settings file; load it with semctl restore", path)
	}
	return entries, err
}

// parsesAs reports whether parse accepts the file at path. It lets apply and restore recognize each other's files.
func parsesAs[T any](path string, parse func(io.Reader) (T, error)) bool {
	// A stream cannot be read a second time.
	if path == "-" || !isRegularFile(path) {
		return false
	}

	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // read-only

	_, err = parse(file)
	return err == nil
}

func (opts *applyOptions) run(ctx context.Context, server *settings.Server, out *printer) error {
	plan, err := server.Plan(ctx, opts.entries, opts.prune)
	if errors.Is(err, settings.ErrPattern) {
		return &exitError{exitUsage, err}
	}
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	hasUnlisted, err := opts.printUnlisted(ctx, server, out)
	if err != nil {
		return fmt.Errorf("--unlisted: %w; nothing was changed", err)
	}
	for _, kept := range plan.Kept {
		logKept(out, kept)
	}

	report := &applyReport{out: out}
	if opts.dryRun {
		for _, update := range plan.Updates {
			if err := report.print(update.Diff); err != nil {
				return err
			}
		}
		logEndedHolders(ctx, out, plan.HoldLimits, true)
		report.logSummary(plan, true)

		differs := len(plan.Updates) > 0 || hasUnlisted || opts.hasUnlistedGroups(plan)
		if opts.exitCode && differs {
			return &exitError{exitRejected, errSilent}
		}
		return nil
	}

	if plan.MinToken > time.Now().Add(semaphore.TokenTolerance).UnixMicro() {
		operation := fmt.Sprintf("raise future fencing tokens above %d, which is ahead of the clock", plan.MinToken)
		if err := opts.confirm.ask(ctx, operation); err != nil {
			return err
		}
	}

	logEndedHolders(ctx, out, plan.HoldLimits, false)
	unknown, err := plan.Apply(ctx, report.print)
	if err != nil {
		return explainPartial(out, err, report.created+report.updated, unknown, "apply the file again")
	}
	report.logSummary(plan, false)
	return nil
}

// printUnlisted implements --unlisted, and reports whether it has named a semaphore.
func (opts *applyOptions) printUnlisted(ctx context.Context, server *settings.Server, out *printer) (bool, error) {
	if opts.unlisted == "" {
		return false, nil
	}
	names, temporary, err := server.Unlisted(ctx, opts.unlisted, opts.entries)
	if err != nil {
		return false, err
	}

	for _, name := range names {
		if err := out.print(object{{"semaphore", name}, {"action", "unlisted"}}, "unlisted "+termtext.Quote(name)); err != nil {
			return false, err
		}
	}
	if temporary > 0 {
		out.log(object{{"event", "temporary"}, {"count", temporary}},
			fmt.Sprintf("--unlisted leaves out %d with an idle time, which may come from templates", temporary))
	}
	return len(names) > 0, nil
}

// hasUnlistedGroups reports whether a semaphore that matches --unlisted has an override that its file does not list.
func (opts *applyOptions) hasUnlistedGroups(plan *settings.Plan) bool {
	pattern := glob.Compile(opts.unlisted) // without the flag it is empty, and matches no name
	return slices.ContainsFunc(plan.Kept, func(kept settings.Kept) bool { return pattern.Match(kept.Name) })
}

func logKept(out *printer, kept settings.Kept) {
	groups := make([]termtext.Bytes, len(kept.Groups))
	for i, group := range kept.Groups {
		groups[i] = termtext.Bytes(group)
	}

	names := firstAndCount(kept.Groups)
	out.log(object{{"event", "kept"}, {"semaphore", kept.Name}, {"groups", groups}},
		fmt.Sprintf("%s: keeping group overrides that the file does not list: %s; --prune removes them", termtext.Quote(kept.Name), names))
}

// firstAndCount abbreviates a list of at least one name, as in "acme and 2 more".
func firstAndCount(names []string) string {
	first := termtext.Quote(names[0])
	if len(names) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(names)-1)
}

// applyReport prints the changes of apply, and counts them.
type applyReport struct {
	out     *printer
	created int
	updated int
}

func (r *applyReport) print(diff settings.Diff) error {
	action := "update"
	if diff.Created {
		action = "create"
		r.created++
	} else {
		r.updated++
	}

	lines := []string{action + " " + termtext.Quote(diff.Name)}
	var changes []object
	for _, v := range diff.Values {
		lines = append(lines, "  "+formatValueDiff(v, diff.Created))
		changes = append(changes, valueDiffObject(v))
	}
	for _, group := range diff.Groups {
		lines = append(lines, "  group "+termtext.Quote(group.To.Name))
		for _, v := range group.Values {
			lines = append(lines, "    "+formatValueDiff(v, diff.Created))
			changes = append(changes, append(object{{"group", group.To.Name}}, valueDiffObject(v)...))
		}
	}
	return r.out.print(object{{"semaphore", diff.Name}, {"action", action}, {"changes", changes}}, strings.Join(lines, "\n"))
}

func formatValueDiff(v settings.ValueDiff, created bool) string {
	if created {
		return v.Key + ": " + v.To
	}
	return fmt.Sprintf("%s: %s -> %s", v.Key, cmp.Or(v.From, "unset"), cmp.Or(v.To, "unset"))
}

func valueDiffObject(v settings.ValueDiff) object {
	orNull := func(text string) any {
		if text == "" {
			return nil
		}
		return text
	}
	return object{{"key", v.Key}, {"from", orNull(v.From)}, {"to", orNull(v.To)}}
}

func (r *applyReport) logSummary(plan *settings.Plan, dryRun bool) {
	text := fmt.Sprintf("%d created, %d updated, %d unchanged", r.created, r.updated, plan.Unchanged)
	if dryRun {
		text = fmt.Sprintf("dry run: %d to create, %d to update, %d unchanged", r.created, r.updated, plan.Unchanged)
	}
	r.out.log(object{
		{"event", "summary"}, {"dry_run", dryRun}, {"created", r.created}, {"updated", r.updated}, {"unchanged", plan.Unchanged},
	}, text)
}

// explainPartial adds to the error of a change of many semaphores what has been changed, and how to repeat it.
func explainPartial(out *printer, err error, changed int, unknown []string, repeat string) error {
	for _, name := range unknown {
		out.log(object{{"event", "uncertain"}, {"semaphore", name}}, termtext.Quote(name)+" may or may not have been changed")
	}

	// Unlike an outage or an interrupt, a rejection would only happen again.
	if statusFor(err) == exitRejected {
		repeat = "fix the cause and " + repeat
	}

	switch {
	case len(unknown) > 0:
		return fmt.Errorf("%w; %s to finish", err, repeat)
	case changed > 0:
		return fmt.Errorf("%w; only the printed changes were made; %s to finish", err, repeat)
	default:
		return fmt.Errorf("%w; nothing was changed", err)
	}
}
