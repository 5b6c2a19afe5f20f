//go:build !linux

package socket

import (
	"net"
	"os"
)

// syscalls is a stub. Without POLLRDHUP, a disconnect shows only in a read or a write.
type syscalls struct{}

func newSyscalls(net.Conn) *syscalls          { return nil }
func (*syscalls) peerClosed() bool            { return false }
func (*syscalls) readNow([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }
func (*syscalls) limitUnsent(int)             {}
func setUserTimeout(uintptr)                  {}
