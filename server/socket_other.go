//go:build !linux

package server

import (
	"net"
	"os"
)

// socket is a stub. Without POLLRDHUP, the server only notices a disconnect when it reads or writes.
type socket struct{}

func newSocket(net.Conn) *socket            { return nil }
func (*socket) peerClosed() bool            { return false }
func (*socket) readNow([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }
func setUserTimeout(uintptr)                {}
