//go:build unix

package resp

import (
	"crypto/tls"
	"errors"
	"syscall"
)

// Stale reports whether the server has closed an idle connection or sent unexpected data.
// It does not block. The caller must close a stale connection.
func (c *Conn) Stale() bool {
	socket := c.Conn
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn()
	}
	sys, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sys.SyscallConn()
	if err == nil {
		raw.Control(func(fd uintptr) { _, err = syscall.Read(int(fd), make([]byte, 1)) })
	}
	return !errors.Is(err, syscall.EAGAIN) || c.in.Buffered() > 0
}
