package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/backupfile"
)

type restoreOptions struct {
	path    string // a file, or "-"
	force   bool
	confirm confirmation
}

func newRestoreCommand(a *app) *cobra.Command {
	var opts restoreOptions
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace all semaphores by those of a backup",
		Long: `Replace all semaphores and their holders by those of a backup, through any node
of a running cluster. "-" is standard input, and needs --yes.

Exits with status 1 and changes nothing if the backup is damaged or too large,
or if permits are held and --force is not set.`,
		Example: "  semctl restore semserver.backup",
		RunE:    a.withClient(opts.run),
	}
	cmd.Flags().BoolVar(&opts.force, "force", false, "restore even if permits are held; holders that are not in the backup lose them")
	opts.confirm.define(cmd)
	return cmd
}

func (opts *restoreOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	opts.path = args[0]
	source := describeFile(opts.path, "standard input")
	info, err := opts.confirmAndRestore(ctx, c)
	switch {
	case errors.Is(err, backupfile.ErrInvalid) && parsesAs(opts.path, semfile.Parse):
		return exitErrorf(exitRejected, "%s is a settings file, not a backup; load it with semctl apply -f", source)
	case errors.Is(err, backupfile.ErrInvalid):
		return exitErrorf(exitRejected, "%s is %w; nothing was changed", source, err)
	case errors.Is(err, client.ErrInUse):
		return exitErrorf(exitRejected, "INUSE permits are held, so nothing was changed; add --force to restore anyway")
	case errors.Is(err, client.ErrOutOfMemory):
		return exitErrorf(exitRejected, "%s; nothing was changed", err.Error()) // not wrapped, because the usual hint does not apply
	case errors.Is(err, client.ErrUncertain):
		return fmt.Errorf("%w; the cluster has either the old state or the backup, and semctl list shows which", err)
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, errInterrupted):
		return fmt.Errorf("%w; nothing was changed", err)
	case err != nil:
		return err
	}

	text := fmt.Sprintf("restored %s, as of %s", describeBackup(info), formatCreated(info))
	return out.print(backupObject(opts.path, info), text)
}

func (opts *restoreOptions) confirmAndRestore(ctx context.Context, c *client.Client) (backupfile.Summary, error) {
	file, err := opts.open()
	if err != nil {
		return backupfile.Summary{}, &exitError{exitUsage, err}
	}
	defer func() { _ = file.Close() }() // read-only

	if err := opts.verifyAndAsk(ctx, file); err != nil {
		return backupfile.Summary{}, err
	}
	return admin.Restore(ctx, c, file, opts.force)
}

func (opts *restoreOptions) open() (*os.File, error) {
	if opts.path != "-" {
		if stat, err := os.Stat(opts.path); err == nil && stat.IsDir() {
			return nil, fmt.Errorf("%s is a directory; name one of the backups in it", opts.path)
		}
		return os.Open(opts.path)
	}
	if isTerminal(os.Stdin) {
		return nil, errors.New("a backup is binary; redirect standard input, or name a file")
	}
	return os.Stdin, nil
}

// verifyAndAsk verifies the backup, and asks for a confirmation that describes it. It leaves file at its start.
func (opts *restoreOptions) verifyAndAsk(ctx context.Context, file *os.File) error {
	// A stream can be read only once. admin.Restore still verifies it before it changes anything.
	stat, err := file.Stat()
	isStream := opts.path == "-" || err != nil || !stat.Mode().IsRegular()
	if isStream && opts.confirm.yes {
		return nil
	}
	if isStream {
		return exitErrorf(exitUsage, "confirmation required; add --yes to restore from standard input or a pipe")
	}

	info, err := backupfile.Verify(file)
	if err != nil {
		return err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}

	operation := fmt.Sprintf("replace all semaphores by the backup of %s (%s)", formatCreated(info), describeBackup(info))
	return opts.confirm.ask(ctx, operation)
}
