//go:build !linux

package storage

import "os"

// fdatasync falls back to fsync.
func fdatasync(f *os.File) error { return f.Sync() }

// dataEnd returns an offset after which f contains only zeros.
func dataEnd(_ *os.File, size int64) int64 { return size }
