package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

const tempSuffix = ".new"

// WriteFileAtomic replaces the file at path and fsyncs it. After a crash, the file has either its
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

// mkdirAll is like os.MkdirAll, but makes each new directory durable.
func mkdirAll(dir string) error {
	_, err := os.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	parent := filepath.Dir(filepath.Clean(dir))
	if err := mkdirAll(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil { // unlike Mkdir, it tolerates a concurrent call
		return err
	}
	return syncDir(parent)
}

// syncFile fsyncs a file that this process has not written.
func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return syncAndClose(f)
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

// syncAndClose fsyncs a file, and closes it even if the fsync fails.
func syncAndClose(f syncCloser) error {
	syncErr := f.Sync()
	return errors.Join(syncErr, f.Close())
}
