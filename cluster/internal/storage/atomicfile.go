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
	f, err := os.OpenFile(path+tempSuffix, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(path+tempSuffix, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
