package server

import (
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestKeepAliveIsEnabled(t *testing.T) {
	r := start(t)
	r.dial(t).send("PING").want("+PONG\r\n")
	raw, err := r.allConns()[0].stream.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range []struct {
		name         string
		level, which int
		want         int
	}{
		{"SO_KEEPALIVE", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{"TCP_KEEPIDLE", unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 10},
		{"TCP_KEEPINTVL", unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 5},
		{"TCP_KEEPCNT", unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 2},
		{"TCP_USER_TIMEOUT", unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 20_000},
	} {
		raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptInt(int(fd), o.level, o.which); err != nil || got != o.want {
				t.Errorf("%s: got %d, %v; want %d", o.name, got, err, o.want)
			}
		})
	}
}

func TestPeerClosedWithUnreadData(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for name, leave := range map[string]func(*net.TCPConn){
		"close":      func(c *net.TCPConn) { c.Close() },
		"reset":      func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
		"half-close": func(c *net.TCPConn) { c.CloseWrite() },
	} {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		serverEnd, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		s := newSocket(serverEnd)
		c.Write([]byte("unread"))
		if s.peerClosed() {
			t.Errorf("%s: seen before it happened", name)
		}
		leave(c.(*net.TCPConn))
		testutil.Until(t, name+" is seen", s.peerClosed)
		if n := testing.AllocsPerRun(100, func() { s.peerClosed() }); n != 0 {
			t.Errorf("peerClosed allocates %v times, want 0", n)
		}
		serverEnd.Close()
		if !s.peerClosed() {
			t.Errorf("%s: got false after a local close", name)
		}
		c.Close()
	}
}

// A reset would discard the replies that the kernel has not sent yet.
func TestShutdownWithUnreadInputSendsNoReset(t *testing.T) {
	r, executing := start(t), make(chan struct{})
	r.fake.before = func() {
		close(executing)
		<-r.shutdown
	}
	c := r.dial(t).send("SEM.CREATE k 1")
	<-executing
	c.send("PING")
	if err := r.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); string(got) != "+OK\r\n" || err != nil {
		t.Errorf("got %q and error %v, want OK and a clean close", got, err)
	}
}
