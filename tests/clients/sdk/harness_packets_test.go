//go:build sdk

package sdk

import (
	"errors"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// lossyListener is a TCP listener whose connections can lose their incoming packets. A socket filter drops them before
// TCP sees them, so the sender gets no acknowledgment and retransmits, even after its program has closed the socket.
// Unlike a firewall rule, a socket filter needs no privileges.
type lossyListener struct {
	net.Listener

	mu    sync.Mutex
	conns []syscall.RawConn // includes those that have been closed
}

func (l *lossyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		conn.Close()
		return nil, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, raw)
	return conn, nil
}

// dropPackets affects the connections that exist now.
func (l *lossyListener) dropPackets() error { return l.keepBytes(0) }

// passPackets undoes dropPackets.
func (l *lossyListener) passPackets() error { return l.keepBytes(^uint32(0)) }

// keepBytes gives each open connection a filter that keeps up to n bytes of a packet. With 0, the kernel drops the packet.
func (l *lossyListener) keepBytes(n uint32) error {
	program := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: n}}

	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, conn := range l.conns {
		// Control fails only if the connection is closed.
		_ = conn.Control(func(fd uintptr) {
			errs = append(errs, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program))
		})
	}
	return errors.Join(errs...)
}
