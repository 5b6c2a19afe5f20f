package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// syscalls makes the nonblocking calls on a connection. It is nil if the connection has no file descriptor.
// It is not safe for concurrent use.
type syscalls struct {
	raw syscall.RawConn

	// poll and read are the callbacks for raw.Control. They are created once, and pass their arguments and results
	// through the fields below, so that a call does not allocate.
	poll, read func(fd uintptr)
	fds        [1]unix.PollFd
	buf        []byte
	n          int
	err        error
}

func newSyscalls(c net.Conn) *syscalls {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}

	s := &syscalls{raw: raw}
	s.read = func(fd uintptr) { s.n, s.err = unix.Read(int(fd), s.buf) }
	s.poll = func(fd uintptr) {
		s.fds[0] = unix.PollFd{Fd: int32(fd), Events: unix.POLLRDHUP}
		s.n, s.err = unix.Poll(s.fds[:], 0)
	}
	return s
}

// control runs a callback and retries it after EINTR. It fails if the connection is closed.
func (s *syscalls) control(callback func(uintptr)) error {
	for {
		if err := s.raw.Control(callback); err != nil {
			return err
		}
		if !errors.Is(s.err, unix.EINTR) {
			return nil
		}
	}
}

// peerClosed reports whether the connection is closed, reset or half-closed, even if it has unread data.
func (s *syscalls) peerClosed() bool {
	if s == nil {
		return false
	}
	if err := s.control(s.poll); err != nil {
		return true // closed on our side
	}
	return s.fds[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
}

// readNow reads without blocking. If there is no data, it returns os.ErrDeadlineExceeded, which crypto/tls
// treats as temporary.
func (s *syscalls) readNow(b []byte) (int, error) {
	if s == nil {
		return 0, os.ErrDeadlineExceeded
	}
	s.buf = b
	err := s.control(s.read)
	s.buf = nil
	if err != nil {
		return 0, err
	}

	switch {
	case errors.Is(s.err, unix.EAGAIN):
		return 0, os.ErrDeadlineExceeded
	case s.err != nil:
		return 0, s.err
	case s.n == 0:
		return 0, io.EOF
	}
	return s.n, nil
}

// limitUnsent ignores errors, because the connection works without the limit.
func (s *syscalls) limitUnsent(bytes int) {
	if s == nil {
		return
	}
	s.raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

func setUserTimeout(fd uintptr) {
	unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(userTimeout.Milliseconds()))
}
