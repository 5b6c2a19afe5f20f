package storage

import (
	"errors"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// fdatasync is like fsync, but skips metadata such as the modification time.
func fdatasync(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if !errors.Is(err, syscall.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// dataEnd returns an offset after which f contains only zeros. It spares the integrity check from
// reading the preallocated part of a segment. It moves the file position.
func dataEnd(f *os.File, size int64) int64 {
	// Skip from one range of data to the next. If the file system cannot do that, the whole file counts.
	var end int64
	for {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, syscall.ENXIO) { // no more data
			return end
		}
		if err != nil {
			return size
		}

		end, err = f.Seek(start, unix.SEEK_HOLE)
		if err != nil || end <= start {
			return size
		}
	}
}

// freeSpace returns the bytes that are available on the volume of dir, or math.MaxInt64 if that is unknown.
func freeSpace(dir string) int64 {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil || stat.Blocks == 0 {
		return math.MaxInt64
	}
	return int64(min(stat.Bavail*uint64(stat.Frsize), math.MaxInt64))
}

// deallocate turns a range of f into a hole, if the file system can. The size of f stays the same.
func deallocate(f *os.File, start, end int64) {
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, start, end-start)
}
