// Package atomicfile replaces a file so that a crash leaves either its old or its new content.
//
// The caller creates and writes a temporary file in the same directory. So it chooses the mode, and a name by which it
// recognizes the leftover of a crash.
package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// ErrNoDirSync means that the system cannot fsync a directory, like Windows and some network file systems. The changes
// in the directory have been made, but a crash may undo them.
var ErrNoDirSync = errors.New("the file system cannot fsync a directory")

// Commit fsyncs temp, and durably renames it to path. It always closes temp, and never removes it.
func Commit(temp *os.File, path string) error {
	if err := SyncAndClose(temp); err != nil {
		return err
	}
	if err := os.Rename(temp.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the creation, renaming and removal of files in dir durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}

	err = SyncAndClose(d)
	if err == nil {
		return nil
	}
	if runtime.GOOS == "windows" || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return fmt.Errorf("%w: %w", ErrNoDirSync, err)
	}
	return err
}

type syncCloser interface {
	Sync() error
	Close() error
}

// SyncAndClose fsyncs a file, and closes it even if the fsync fails.
func SyncAndClose(f syncCloser) error {
	syncErr := f.Sync()
	return errors.Join(syncErr, f.Close())
}
