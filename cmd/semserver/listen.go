package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
)

// socketMode lets the owner and the group connect to the Unix socket.
const socketMode = 0o660

// listener is a configured address and its socket.
type listener struct {
	net.Listener // nil while not bound

	flag    string // for errors
	network string // "tcp" or "unix"
	addr    string // empty if disabled
}

// bind opens the socket, unless it is disabled or already open.
func (l *listener) bind() (err error) {
	if l.addr == "" || l.Listener != nil {
		return nil
	}

	if l.network == "unix" {
		l.Listener, err = listenUnix(l.addr)
	} else {
		l.Listener, err = net.Listen(l.network, l.addr)
	}
	return wrap(l.flag, err)
}

// checkFree checks that the address is free by binding it, and then closes the socket again. If the socket stayed
// open, the kernel would accept connections during a slow start, and clients would wait instead of trying another
// node. A port that the system chooses stays open, because no client knows it yet.
func (l *listener) checkFree() error {
	if err := l.bind(); err != nil {
		return err
	}
	if !hasEphemeralPort(l.addr) {
		l.unbind()
	}
	return nil
}

// hasEphemeralPort reports whether an address lets the system choose the port.
func hasEphemeralPort(addr string) bool { return strings.HasSuffix(addr, ":0") }

func (l *listener) unbind() {
	if l.Listener != nil {
		l.Listener.Close()
		l.Listener = nil
	}
}

// String returns the bound address, or else the configured one.
func (l *listener) String() string {
	if l.Listener == nil {
		return l.addr
	}
	return l.Addr().String()
}

// remote reports whether other machines can connect to a TCP listener.
func (l *listener) remote() bool {
	if l.addr == "" {
		return false
	}
	addr, err := net.ResolveTCPAddr("tcp", l.String())
	return err != nil || !addr.IP.IsLoopback()
}

// listenUnix listens on a Unix socket.
func listenUnix(path string) (net.Listener, error) {
	if err := removeStaleSocket(path); err != nil {
		return nil, err
	}

	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, socketMode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// removeStaleSocket removes a socket file that a killed process left behind. It fails if path is anything else.
func removeStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // usually there is no such file; Listen reports any other problem
	}
	if info.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("%s exists and is not a socket", path)
	}

	if c, err := net.Dial("unix", path); err == nil {
		c.Close()
		return fmt.Errorf("%s is in use by another process", path)
	}
	return os.Remove(path)
}

// peerAddress returns the address at which other nodes reach this one, or "".
func (c *config) peerAddress() string { return cmp.Or(c.cluster.PeerAdvertise, c.cluster.PeerListen) }
