package socket

import (
	"errors"
	"net"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// tcpPair returns both ends of a loopback connection.
func tcpPair(t *testing.T) (client, accepted *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	if client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if accepted, err = l.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return client, accepted
}

func withAndWithoutTLS(t *testing.T, test func(t *testing.T, port *TLS)) {
	t.Run("plain", func(t *testing.T) { test(t, nil) })
	t.Run("TLS", func(t *testing.T) { test(t, newPort(t, nil)) })
}

func TestKeepAliveIsEnabled(t *testing.T) { withAndWithoutTLS(t, testKeepAliveIsEnabled) }

func testKeepAliveIsEnabled(t *testing.T, port *TLS) {
	_, accepted := tcpPair(t)
	New(accepted, port)

	raw, err := accepted.SyscallConn()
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
	withAndWithoutTLS(t, func(t *testing.T, port *TLS) {
		for name, leave := range map[string]func(*net.TCPConn){
			"close":      func(c *net.TCPConn) { c.Close() },
			"reset":      func(c *net.TCPConn) { c.SetLinger(0); c.Close() },
			"half-close": func(c *net.TCPConn) { c.CloseWrite() },
		} {
			client, accepted := tcpPair(t)
			c := New(accepted, port)
			client.Write([]byte("unread"))
			if c.PeerClosed() {
				t.Errorf("%s: seen before it happened", name)
			}

			leave(client)

			testutil.Until(t, name+" is seen", c.PeerClosed)
			if n := testing.AllocsPerRun(100, func() { c.PeerClosed() }); n != 0 {
				t.Errorf("PeerClosed allocates %v times, want 0", n)
			}
		}
	})
}

func TestReadNowDoesNotBlock(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, port *TLS) {
		raw, accepted := tcpPair(t)
		c := New(accepted, port)
		var client net.Conn = raw
		if port != nil {
			client = handshake(t, c, raw)
		}

		buf := make([]byte, 8)
		if n, err := c.ReadNow(buf); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("without input: got %d bytes and %v", n, err)
		}

		client.Write([]byte("text"))
		testutil.Until(t, "the input is read", func() bool {
			n, _ := c.ReadNow(buf)
			return string(buf[:n]) == "text"
		})
	})
}
