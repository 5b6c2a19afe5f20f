//go:build unix

package startup

import "syscall"

// FileLimit returns the limit on open files, or 0 if it is unknown. A server must accept fewer connections than that.
// The Go runtime has already raised the soft limit to the hard one.
func FileLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return uint64(limit.Cur) // signed on some systems
}
