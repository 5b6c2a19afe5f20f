//go:build !linux

package storage

import (
	"math"
	"os"
)

// fdatasync falls back to fsync.
func fdatasync(f *os.File) error { return f.Sync() }

// dataEnd returns an offset after which f contains only zeros.
func dataEnd(_ *os.File, size int64) int64 { return size }

// freeSpace returns math.MaxInt64, for unknown. A full volume then shows when the spare cannot be allocated.
func freeSpace(string) int64 { return math.MaxInt64 }

// deallocate does nothing.
func deallocate(_ *os.File, _, _ int64) {}
