package storage

import (
	"errors"
	"os"
	"path/filepath"
)

const tempSuffix = ".new"

// WriteFileAtomic replaces the file at path and flushes it. After a crash, the file has either its
// old or its new content. Calls for the same path must not overlap.
func WriteFileAtomic(path string, data []byte) error {
	temp := path + tempSuffix
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err := f.Write(data); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := syncAndClose(f); err != nil {
		return err
	}

	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// syncDir makes the creation, renaming and removal of files in dir durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return syncAndClose(d)
}

type syncCloser interface {
	Sync() error
	Close() error
}

// syncAndClose flushes a file, and closes it even if the flush fails.
func syncAndClose(f syncCloser) error {
	syncErr := f.Sync()
	return errors.Join(syncErr, f.Close())
}
