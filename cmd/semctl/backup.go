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
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/atomicfile"
	"github.com/semserver/semserver/internal/backupfile"
)

const (
	// backupTime is the layout of the time in the name that a backup gets in a directory. Such names sort by time.
	backupTime = "20060102T150405Z"
	// tempName is the pattern of the name that a backup has until it is complete.
	tempName = ".semserver-*.tmp"
	// abandonedAfter is how long a temporary file must be unchanged before --keep deletes it as the leftover of a killed run.
	abandonedAfter = time.Hour
)

var (
	// backupNameSyntax matches the results of backupName. Its group is the cluster's ID.
	backupNameSyntax = regexp.MustCompile(`^semserver-[0-9]{8}T[0-9]{6}Z(?:-([0-9a-f]{16}))?\.backup$`)
	// tempNameSyntax matches the names that os.CreateTemp makes of tempName.
	tempNameSyntax = regexp.MustCompile(`^\.semserver-[0-9]+\.tmp$`)
)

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
directory, the backup is named after the UTC time and the cluster's ID. "-" is
standard output.

--keep deletes only backups of the same cluster. A cluster that has lost its
data has a new ID, so the backups from before the loss stay.

semctl restore loads a backup. To save only the settings, use semctl export.`,
		Example: `  semctl backup semserver.backup
  semctl backup /var/backups/semserver --keep 24`,
		RunE: a.withClient(opts.run),
	}
	define(cmd.Flags(), &opts.keep, "keep", "", intAtLeast(1), "delete all but this cluster's newest `n` backups in the directory afterwards")
	return cmd
}

func (opts *backupOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	opts.path = args[0]
	stat, err := os.Stat(opts.path)
	if opts.path != "-" && err == nil && stat.IsDir() {
		return opts.saveInDirectory(ctx, c, out)
	}
	if err := opts.checkFile(); err != nil {
		return &exitError{exitUsage, err}
	}

	var info backupfile.Summary
	if opts.path == "-" {
		info, err = admin.Backup(ctx, c, out.stdout)
		out = &printer{stdout: out.stderr, stderr: out.stderr, json: out.json} // the backup has taken stdout
	} else {
		err = writeAtomically(opts.path, func(w io.Writer) (_ string, err error) {
			info, err = admin.Backup(ctx, c, w)
			return opts.path, err
		})
	}
	if err != nil {
		return err
	}
	return printSaved(out, opts.path, info)
}

// saveInDirectory adds a backup to the directory, and applies --keep.
func (opts *backupOptions) saveInDirectory(ctx context.Context, c *client.Client, out *printer) (err error) {
	// List before writing. Otherwise two runs that share the directory could each delete the other's new backup.
	var earlier []fs.DirEntry
	if opts.keep > 0 {
		earlier, err = os.ReadDir(opts.path)
		if err != nil {
			return fmt.Errorf("list old backups: %w", err)
		}
	}

	var info backupfile.Summary
	var cluster string
	now := time.Now()
	path := filepath.Join(opts.path, backupName(now, ""))
	err = writeAtomically(path, func(w io.Writer) (_ string, err error) {
		info, cluster, err = admin.BackupWithCluster(ctx, c, w)
		path = filepath.Join(opts.path, backupName(now, cluster))
		return path, err
	})
	if err != nil {
		return err
	}
	if err := printSaved(out, path, info); err != nil {
		return err
	}

	if opts.keep == 0 {
		return nil
	}
	if cluster == "" {
		return exitErrorf(exitRejected, "no old backup was deleted, because this user may not read the cluster's ID; add +info to its rules")
	}
	obsolete, foreign := obsoleteFiles(earlier, filepath.Base(path), opts.keep)
	if foreign > 0 {
		text := fmt.Sprintf("kept %s without this cluster's ID, %s; --keep never deletes those", countOf(foreign, "backup"), cluster)
		out.log(object{{"event", "kept"}, {"backups", foreign}}, text)
	}
	return deleteFiles(opts.path, obsolete)
}

// checkFile returns an error unless the options fit a path that is not a directory.
func (opts *backupOptions) checkFile() error {
	switch {
	case opts.path == "" || strings.HasSuffix(opts.path, string(filepath.Separator)):
		return fmt.Errorf("%q is not a directory", opts.path)
	case opts.keep > 0:
		return fmt.Errorf("--keep needs a directory, and %s is not one", opts.path)
	case opts.path == "-" && isTerminal(os.Stdout):
		return errors.New("a backup is binary; redirect standard output, or name a file")
	case opts.path == "-":
		return nil
	}

	// The final rename would replace a device or a link, instead of writing to it.
	stat, err := os.Lstat(opts.path)
	if err == nil && !stat.Mode().IsRegular() {
		return fmt.Errorf(`%s is not a regular file; name one, or "-" for standard output`, opts.path)
	}
	return nil
}

// writeAtomically saves what write produces, durably and with mode 0600. write returns the file to create or replace,
// which must be in the directory of path. If write fails, or the machine crashes, that file is left as it was.
func writeAtomically(path string, write func(io.Writer) (target string, err error)) error {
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

	target, err := write(temp)
	if err != nil {
		return err
	}
	err = atomicfile.Commit(temp, target)
	if errors.Is(err, atomicfile.ErrNoDirSync) {
		return nil // a backup on a network share is still better than none
	}
	return err
}

// backupName returns the name of a backup in a directory. cluster is empty if it is unknown.
func backupName(now time.Time, cluster string) string {
	name := "semserver-" + now.UTC().Format(backupTime)
	if cluster != "" {
		name += "-" + cluster
	}
	return name + ".backup"
}

// clusterOf returns the cluster's ID in a file name, and reports whether the name is a result of backupName.
func clusterOf(name string) (cluster string, isBackup bool) {
	match := backupNameSyntax.FindStringSubmatch(name)
	if match == nil {
		return "", false
	}
	return match[1], true
}

// obsoleteFiles returns the names to delete once the backup named saved exists: all but the newest keep-1 other backups
// of its cluster, and what killed runs have left. The entries must be sorted by name, and so by time.
//
// foreign counts the backups of other or unknown clusters. They stay, because after a loss of data they are the only good ones.
func obsoleteFiles(entries []fs.DirEntry, saved string, keep int64) (obsolete []string, foreign int64) {
	ownCluster, _ := clusterOf(saved)

	// The new backup stays even if a wrong clock has given it the oldest name.
	var others []string
	for _, entry := range entries {
		if !entry.Type().IsRegular() || entry.Name() == saved {
			continue
		}
		cluster, isBackup := clusterOf(entry.Name())
		switch {
		case isBackup && cluster == ownCluster:
			others = append(others, entry.Name())
		case isBackup:
			foreign++
		case isAbandoned(entry):
			obsolete = append(obsolete, entry.Name())
		}
	}
	excess := max(0, int64(len(others))-(keep-1))
	return append(obsolete, others[:excess]...), foreign
}

func deleteFiles(dir string, names []string) error {
	for _, name := range names {
		err := os.Remove(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // another run may share the directory
			return fmt.Errorf("delete old backups: %w", err)
		}
	}
	return nil
}

func isAbandoned(entry fs.DirEntry) bool {
	if !tempNameSyntax.MatchString(entry.Name()) {
		return false
	}
	info, err := entry.Info()
	return err == nil && time.Since(info.ModTime()) > abandonedAfter
}

func printSaved(out *printer, path string, info backupfile.Summary) error {
	text := fmt.Sprintf("saved %s to %s", describeBackup(info), describeFile(path, "standard output"))
	return out.print(backupObject(path, info), text)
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
