package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/backupfile"
)

const (
	// backupName is the time layout of the name that a backup gets in a directory. Such names sort by time.
	backupName = "semserver-20060102T150405Z.backup"
	// tempName is the pattern of the name that a backup has until it is complete.
	tempName = ".semserver-*.tmp"
	// abandonedAfter is how long a temporary file must be unchanged before --keep deletes it as the leftover of a killed run.
	abandonedAfter = time.Hour
)

// tempNameSyntax matches the names that os.CreateTemp makes of tempName.
var tempNameSyntax = regexp.MustCompile(`^\.semserver-[0-9]+\.tmp$`)

type backupOptions struct {
	path string // a file, a directory, or "-"
	keep int64  // 0 keeps all
}

func newBackupCommand(a *app) *cobra.Command {
	var opts backupOptions
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Save all semaphores and their holders",
		Long: `Save all semaphores and their holders, through any node of a cluster. FILE is
replaced only when the new backup is complete and verified. If FILE is a
directory, the backup is named after the UTC time. "-" is standard output.

semctl restore loads a backup. To save only the settings, use semctl export.`,
		Example: `  semctl backup semserver.backup
  semctl backup /var/backups/semserver --keep 24`,
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.path = args[0]
			return a.withClient(cmd, opts.run)
		},
	}
	define(cmd.Flags(), &opts.keep, "keep", "", intAtLeast(1), "delete all but the newest `n` backups in the directory afterwards")
	return cmd
}

func (opts *backupOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	path, err := opts.target(time.Now())
	if err != nil {
		return &exitError{exitUsage, err}
	}

	// Choose before writing. Otherwise two runs that share the directory could each delete the other's new backup.
	var obsolete []string
	if opts.keep > 0 {
		obsolete, err = obsoleteFiles(path, opts.keep)
		if err != nil {
			return fmt.Errorf("list old backups: %w", err)
		}
	}

	var info backupfile.Summary
	download := func(w io.Writer) (err error) {
		info, err = admin.Backup(ctx, c, w)
		return err
	}
	if path == "-" {
		err = download(out.stdout)
		out = &printer{stdout: out.stderr, stderr: out.stderr, json: out.json} // the backup has taken stdout
	} else {
		err = writeAtomically(path, download)
	}
	if err != nil {
		return err
	}

	text := fmt.Sprintf("saved %s to %s", describeBackup(info), describeFile(path, "standard output"))
	if err := out.print(backupObject(path, info), text); err != nil {
		return err
	}
	return deleteFiles(obsolete)
}

// target returns the path of the file to write, or "-".
func (opts *backupOptions) target(now time.Time) (string, error) {
	stat, err := os.Stat(opts.path)
	isDirectory := opts.path != "-" && err == nil && stat.IsDir()
	switch {
	case isDirectory:
		return filepath.Join(opts.path, now.UTC().Format(backupName)), nil
	case opts.path == "" || strings.HasSuffix(opts.path, string(filepath.Separator)):
		return "", fmt.Errorf("%q is not a directory", opts.path)
	case opts.keep > 0:
		return "", fmt.Errorf("--keep needs a directory, and %s is not one", opts.path)
	case opts.path == "-" && isTerminal(os.Stdout):
		return "", errors.New("a backup is binary; redirect standard output, or name a file")
	case opts.path == "-":
		return opts.path, nil
	}

	// The final rename would replace a device or a link, instead of writing to it.
	stat, err = os.Lstat(opts.path)
	if err == nil && !stat.Mode().IsRegular() {
		return "", fmt.Errorf(`%s is not a regular file; name one, or "-" for standard output`, opts.path)
	}
	return opts.path, nil
}

// writeAtomically replaces a file by what write produces, durably and with mode 0600. If write fails, or the machine
// crashes, the file is left as it was.
func writeAtomically(path string, write func(io.Writer) error) error {
	dir := filepath.Dir(path)
	temp, err := os.CreateTemp(dir, tempName)
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		err = failure.Err // the temporary name would only confuse
	}
	if err != nil {
		// If path is a URL by mistake, dir has lost the "://" by which reportError finds a password.
		return fmt.Errorf("create a file in the directory of %s: %w", path, err)
	}
	defer func() {
		// After a success, the file is already closed and renamed. After a failure, the first error is the one to report.
		_ = temp.Close()
		_ = os.Remove(temp.Name())
	}()

	if err := write(temp); err != nil {
		return err
	}
	if err := temp.Sync(); err != nil {
		return err
	}
	if err := temp.Close(); err != nil {
		return err
	}
	if err := os.Rename(temp.Name(), path); err != nil {
		return err
	}
	return syncDirectory(dir)
}

// syncDirectory makes a rename durable. Windows and some network file systems cannot do that.
func syncDirectory(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // read-only

	err = dir.Sync()
	if runtime.GOOS == "windows" || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// obsoleteFiles returns the paths to delete once there is a new backup at path: all but the newest keep-1 other backups
// in its directory, and what killed runs have left. It ignores files whose names semctl has not chosen.
func obsoleteFiles(path string, keep int64) ([]string, error) {
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir) // sorted by name, and so by time
	if err != nil {
		return nil, err
	}

	// The new backup stays even if a wrong clock has given it the oldest name.
	var others []string
	var abandoned []string
	for _, entry := range entries {
		if !entry.Type().IsRegular() || entry.Name() == filepath.Base(path) {
			continue
		}
		switch {
		case isBackupName(entry.Name()):
			others = append(others, filepath.Join(dir, entry.Name()))
		case isAbandoned(entry):
			abandoned = append(abandoned, filepath.Join(dir, entry.Name()))
		}
	}
	excess := max(0, int64(len(others))-(keep-1))
	return append(abandoned, others[:excess]...), nil
}

func deleteFiles(paths []string) error {
	for _, path := range paths {
		err := os.Remove(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // another run may share the directory
			return fmt.Errorf("delete old backups: %w", err)
		}
	}
	return nil
}

func isBackupName(name string) bool {
	created, err := time.Parse(backupName, name)
	return err == nil && created.Format(backupName) == name // Parse also accepts fractions of a second
}

func isAbandoned(entry fs.DirEntry) bool {
	if !tempNameSyntax.MatchString(entry.Name()) {
		return false
	}
	info, err := entry.Info()
	return err == nil && time.Since(info.ModTime()) > abandonedAfter
}

// describeBackup returns a phrase such as "3 semaphores with 1 holder".
func describeBackup(info backupfile.Summary) string {
	return fmt.Sprintf("%s with %s", countOf(info.Semaphores, "semaphore"), countOf(info.Holders, "holder"))
}

func countOf(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// describeFile returns a path for a message, or the name of the stream that "-" stands for.
func describeFile(path, stream string) string {
	if path == "-" {
		return stream
	}
	return termtext.Quote(path)
}

func backupObject(path string, info backupfile.Summary) object {
	return object{
		{"file", path},
		{"created", formatCreated(info)},
		{"semaphores", info.Semaphores},
		{"holders", info.Holders},
		{"in_use", info.InUse},
		{"last_token", info.LastToken},
	}
}

func formatCreated(info backupfile.Summary) string {
	return time.UnixMilli(info.Created).UTC().Format(time.RFC3339)
}
