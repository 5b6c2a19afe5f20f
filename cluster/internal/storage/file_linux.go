package storage

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// flushData flushes the data of f, but skips metadata such as the modification time.
func flushData(f *os.File) error {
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
	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, syscall.ENXIO) {
			return end
		}
		if err == nil {
			end, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil || end <= start {
			return size
		}
	}
}
