package httpapi

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// tappedListener also passes each connection that it accepts to the test.
type tappedListener struct {
	net.Listener
	accepted chan net.Conn
}

func (l tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted <- c
	}
	return c, err
}

func TestKernelHoldsLittleForAClientThatDoesNotRead(t *testing.T) {
	const planned = 140 << 10 // for one connection, in docs/concepts/performance.md

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tap := tappedListener{Listener: l, accepted: make(chan net.Conn, 1)}
	f := newUnconnectedFixture(t, users)
	go f.api.Serve(tap)
	t.Cleanup(func() {
		f.commands.Shutdown(context.Background())
		f.api.Shutdown(context.Background())
	})

	client := dial(t, l.Addr().String())
	io.WriteString(client, strings.Repeat("GET /assets/console.js HTTP/1.1\r\nHost: x\r\n\r\n", 40))
	serverEnd, err := (<-tap.accepted).(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}

	var unsent int
	testutil.Until(t, "the kernel takes no more", func() (full bool) {
		serverEnd.Control(func(fd uintptr) {
			writable, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
			full = writable == 0
			unsent, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
		})
		return full
	})
	if err != nil || unsent > planned {
		t.Errorf("the kernel holds %d bytes (error %v), want at most %d", unsent, err, planned)
	}
}
