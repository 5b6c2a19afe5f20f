package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/semctl/internal/settings"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/semaphore"
)

type exportOptions struct {
	pattern    string
	noMinToken bool
	drained    bool
}

func newExportCommand(a *app) *cobra.Command {
	var opts exportOptions
	cmd := &cobra.Command{
		Use:   "export [PATTERN]",
		Short: "Write the settings of semaphores as YAML",
		Long: `Print the settings of all semaphores, or of those that match a glob pattern, as
YAML for semctl apply. Holders, waiters and pauses are not exported.

If clients set a semaphore's capacity when they acquire, applying the file would
overrule them. So export skips that semaphore, unless it has settings besides
--idle. In that case, export includes it and prints a warning.`,
		Example: `  semctl export > semaphores.yaml
  semctl export 'llm-*' --no-min-token`,
		ValidArgsFunction: a.complete(semaphoreNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.out.json {
				return errors.New("export writes YAML; for JSON, use semctl list --json")
			}
			opts.pattern = optionalArg(args, "*")
			return a.withSettings(cmd, opts.run)
		},
	}
	cmd.Flags().BoolVar(&opts.noMinToken, "no-min-token", false, "omit min-token, the ever-changing lower bound for new fencing tokens")
	cmd.Flags().BoolVar(&opts.drained, "drained", false, "exit with status 75 unless all semaphores are paused and have no holders")
	return cmd
}

func (opts *exportOptions) run(ctx context.Context, server *settings.Server, out *printer) error {
	// Read everything first. A file that an error has cut short could pass for a complete one.
	semaphores, err := server.List(ctx, opts.pattern)
	if err != nil {
		return err
	}

	var entries []semfile.Entry
	var fromClients []string // the names of the entries whose capacity comes from clients
	for _, sem := range semaphores {
		if opts.drained {
			if err := checkDrained(sem); err != nil {
				return err
			}
		}

		// A capacity in a file is an operator's, so it would overrule later changes in the clients' code.
		if sem.FromClients {
			if !hasSettings(sem.Entry) {
				continue
			}
			fromClients = append(fromClients, sem.Name)
		}

		entry := sem.Entry
		if opts.noMinToken {
			entry.MinToken = 0
		}
		entries = append(entries, entry)
	}

	if len(semaphores) == 0 {
		out.note(noSemaphores(opts.pattern))
	}
	if leftOut := len(semaphores) - len(entries); leftOut > 0 {
		out.note(fmt.Sprintf("%d left out, because clients set their capacity and create them again", leftOut))
	}
	if len(fromClients) > 0 {
		out.note(fmt.Sprintf("warning: clients set the capacity of %s; applying this file overrules them", firstAndCount(fromClients)))
	}
	return semfile.Write(out.stdout, entries)
}

// hasSettings reports whether an entry has more than the capacity and the idle time that an acquire gives a semaphore.
func hasSettings(entry semfile.Entry) bool {
	onlyIdle := semaphore.Settings{Idle: entry.Settings.Idle}
	return entry.Settings != onlyIdle || len(entry.Groups) > 0
}

// checkDrained returns an error if a semaphore has holders, or can get new ones, whose tokens would exceed its floor.
func checkDrained(sem *settings.Semaphore) error {
	name := termtext.Quote(sem.Name)
	if !sem.Paused {
		return exitErrorf(exitNoPermit, "%s is not paused", name)
	}
	if sem.Taken > 0 {
		return exitErrorf(exitNoPermit, "%s is not drained; permits in use or in quarantine: %d", name, sem.Taken)
	}
	return nil
}
