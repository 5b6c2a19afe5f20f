//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
)

const runHelp = `Wait for a permit, run a command, and release the permit when the command exits.

semctl renews the lease while the command runs. If it cannot, it stops the
command's process group before the lease expires. The command finds its permit
in SEM_NAME, SEM_HOLDER, SEM_TOKEN, SEM_SLOT and SEM_SLOTS.

The exit status is that of the command, or:
    1  request rejected        76  permit lost, command stopped
   64  usage error            126  command cannot be run
   69  no server available    127  command not found
   75  no permit available`

type runFlags struct {
	request          requestFlags
	cfg              run.Config
	try, keep        bool
	onUnavailable    string
	unavailableDelay time.Duration
}

func (a *app) runCommand() *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run --sem NAME [flags] -- COMMAND [ARG...]",
		Short: "Run a command while holding a permit",
		Long:  runHelp,
		Example: `  # At most three backups at a time, across all machines
  semctl run --sem backup --capacity 3 -- ./backup.sh

  # From cron: one machine runs the job, and the others skip it
  semctl run --sem report --capacity 1 --try --at-least 1m -- ./report.sh`,
		Args: f.validate,
		RunE: func(_ *cobra.Command, args []string) error { return a.run(f, args) },
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after the command are its own
	flags.StringVar(&f.cfg.Semaphore, "sem", "", "semaphore `name` (required)")
	f.request.define(flags, "5m")
	flags.Lookup("persist").Usage += " and --keep"
	flags.BoolVar(&f.keep, "keep", false, "instead of running a command, print the permit as shell variables and leave it held")
	flags.BoolVar(&f.try, "try", false, "do not wait; same as --wait 0")
	define(flags, &f.cfg.AtLeast, "at-least", "", durationAtLeast(0), "minimum `time` to hold the permit, even if the command exits sooner")
	defineChoice(cmd, &f.cfg.OnLost, "on-lost", "`action` if the permit is lost: kill the command, only signal it, or keep it running",
		"kill", "signal", "keep")
	define(flags, &f.cfg.Signal, "signal", "TERM", parseSignal, "`name` or number of the signal that asks the command to stop")
	define(flags, &f.cfg.Grace, "grace", "", durationAtLeast(0), "`time` between --signal and SIGKILL (default: a sixth of the lease, at most 10s)")
	defineChoice(cmd, &f.onUnavailable, "on-unavailable", "`action` if no server is available: fail, or run without a permit", "fail", "run")
	define(flags, &f.unavailableDelay, "unavailable-delay", "", durationAtLeast(0), "maximum random `time` to sleep before running without a permit")
	flags.BoolVarP(&f.cfg.Quiet, "quiet", "q", false, `omit the queue position and "no permit available"`)
	cobra.CheckErr(cmd.RegisterFlagCompletionFunc("sem", a.complete(semaphoreNames)))
	return cmd
}

func watchdogCommand() *cobra.Command {
	return &cobra.Command{
		Use: run.WatchdogCommand, Hidden: true,
		RunE: func(*cobra.Command, []string) error { return withStatus(run.Watchdog()) },
	}
}

func (f *runFlags) validate(cmd *cobra.Command, args []string) error {
	switch lease := f.request.lease; {
	case f.cfg.Semaphore == "":
		return errors.New("--sem is required")
	case !f.keep && len(args) == 0:
		return errors.New("missing the command to run")
	case f.keep && len(args) > 0:
		return errors.New("--keep does not take a command")
	case f.keep && f.onUnavailable == "run":
		return errors.New("--on-unavailable run requires a command, so it does not work with --keep")
	case f.unavailableDelay > 0 && f.onUnavailable != "run":
		return errors.New("--unavailable-delay requires --on-unavailable run")
	case f.request.persist && !f.keep:
		return errors.New("--persist requires --keep, because a crashed job would never release its permit")
	case lease != 0 && f.cfg.Grace > run.MaxGrace(lease):
		return fmt.Errorf("--grace must be at most %v with a lease of %v", run.MaxGrace(lease), lease)
	}
	return cmp.Or(f.request.validate(cmd, args), conflicts(cmd, "try", "wait"), conflicts(cmd, "keep", "at-least"))
}

// config completes the runner's configuration for a command, which is empty with --keep.
func (f *runFlags) config(command []string) run.Config {
	cfg, request := f.cfg, f.request
	if f.try {
		request.wait = 0
	}
	if !f.keep {
		request.label = cmp.Or(request.label, filepath.Base(command[0])) // the arguments may be secret
		cfg.Options = append(cfg.Options, client.Exclusive())
		if f.onUnavailable == "run" {
			cfg.Options = append(cfg.Options, client.FailOpen(), client.FailOpenDelay(f.unavailableDelay))
		}
	}
	cfg.Options = append(cfg.Options, request.options()...)
	cfg.Wait, cfg.Capacity = request.wait, request.capacity
	return cfg
}

func (a *app) run(f runFlags, command []string) (err error) {
	cfg := f.config(command)
	cfg.JSON = a.json
	if cfg.Client, err = a.connection.config(); err != nil {
		return err
	}
	runner, err := run.New(cfg)
	if err != nil {
		return err
	}
	defer runner.Close()

	var status int
	if f.keep {
		status, err = a.keep(runner)
	} else {
		status, err = runner.Run(command)
	}
	switch {
	case err != nil && status == run.StatusNotFound && strings.Contains(command[0], " "):
		return exitErrorf(status, "%w (to run a shell command, use: sh -c %s)", err, shellQuote(command[0]))
	case status != 0:
		return &exitError{status, cmp.Or(err, errSilent)}
	case cfg.Quiet && errors.Is(err, client.ErrNoPermit) && !errors.Is(err, client.ErrQueueFull):
		return &exitError{exitNoPermit, errSilent}
	}
	return withStatus(nameError(cfg.Semaphore, err))
}

// keep implements --keep.
func (a *app) keep(runner *run.Runner) (status int, err error) {
	p, status, err := runner.Acquire()
	if p == nil {
		return status, err
	}
	lines := run.PermitEnv(p)
	for i, pair := range lines {
		if name, value, _ := strings.Cut(pair, "="); name == "SEM_NAME" || name == "SEM_HOLDER" {
			lines[i] = name + "=" + shellQuote(value)
		}
	}
	printErr := a.print(object{{"semaphore", p.Name()}}.with(wireGrant(p)), strings.Join(lines, "\n"))
	return 0, detachOrRelease(p, printErr)
}

// parseSignal accepts TERM, SIGTERM or 15.
func parseSignal(s string) (syscall.Signal, error) {
	if n, err := strconv.Atoi(s); err == nil {
		s = unix.SignalName(syscall.Signal(n))
	}
	if sig := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(s), "SIG")); sig != 0 {
		return sig, nil
	}
	return 0, errors.New("must be a signal such as TERM or 15")
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
