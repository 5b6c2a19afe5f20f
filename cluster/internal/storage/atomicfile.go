package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/semserver/semserver/internal/atomicfile"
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
	return atomicfile.Commit(f, path)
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
	return atomicfile.SyncDir(parent)
}

// syncFile fsyncs a file that this process has not written.
func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return atomicfile.SyncAndClose(f)
}
