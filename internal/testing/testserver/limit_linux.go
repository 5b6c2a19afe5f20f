package testserver

import "golang.org/x/sys/unix"

const unlimited = unix.RLIM_INFINITY

// limitFileSize sets RLIMIT_FSIZE of a running process.
func limitFileSize(pid int, size uint64) error {
	return unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unlimited}, nil)
}
