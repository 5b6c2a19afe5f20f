package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestPlainDoesNotLeaveLoopback(t *testing.T) {
	a := start(t, "a", Config{})
	for range 3 {
		if _, _, err := a.Dial(t.Context(), "198.51.100.1:7361", Forward); !errors.Is(err, errUnauthenticated) {
			t.Errorf("got %v, want %v", err, errUnauthenticated)
		}
	}
	if got := a.log.Count(`msg="cannot connect to peer" address=198.51.100.1:7361`); got != 1 {
		t.Errorf("got %d lines, want one:\n%s", got, a.log)
	}
	awaitNoConns(t, a)
}

func TestUnreachablePeerIsNotLogged(t *testing.T) {
	const closed = "127.0.0.1:1" // unlike a port that was free a moment ago, no other listener can be given this one
	a := start(t, "a", Config{})
	wantDialError(t, a, closed, "connection refused")
	wantDialError(t, a, "nobody.invalid:7361", "nobody.invalid")
	wantDialError(t, a, "127.0.0.1", "missing port")
	if got := a.log.String(); strings.Contains(got, closed) || strings.Contains(got, "nobody") {
		t.Errorf("got %q, want nothing about peers that are not there", got)
	}
	awaitNoConns(t, a)
}

func TestADialEndsWithItsContext(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			silent, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer silent.Close()
			a := start(t, "a", Config{Security: security})

			ctx, cancel := context.WithCancel(t.Context())
			accepted := make(chan net.Conn, 1)
			go func() {
				c, err := silent.Accept()
				if err == nil {
					accepted <- c
				}
				cancel()
			}()
			if _, _, err := a.Dial(ctx, silent.Addr().String(), Forward); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want %v", err, context.Canceled)
			}
			(<-accepted).Close()

			ctx, cancel = context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			if _, _, err := a.Dial(ctx, silent.Addr().String(), Forward); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want %v", err, context.DeadlineExceeded)
			}
			awaitNoConns(t, a)
		})
	}
}

func TestAConnectionOutlivesTheContextOfItsDial(t *testing.T) {
	for kind, security := range kinds(t) {
		t.Run(kind, func(t *testing.T) {
			a, b := start(t, "a", Config{Security: security}), start(t, "b", Config{Security: security})
			ctx, cancel := context.WithCancel(t.Context())
			c, _, err := a.Dial(ctx, b.Address(), Forward)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			cancel()
			wantEcho(t, c)
		})
	}
}

func TestDialReportsEarlyClose(t *testing.T) {
	a := start(t, "a", Config{})
	wantDialError(t, a, speak(t, ""), "peer closed the connection without an answer")
}

// Tests every pair of local addresses for listening and dialing, including pairs that mix IP families or
// loopback and other addresses.
func TestDialWorksFromAnyListenAddress(t *testing.T) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	var nodes []*node
	for _, a := range own {
		if ip := a.(*net.IPNet).IP; !ip.IsLinkLocalUnicast() {
			nodes = append(nodes, start(t, ip.String(), Config{Listen: net.JoinHostPort(ip.String(), "0"), Security: Security{Secret: ourSecret}}))
		}
	}
	for _, a := range nodes {
		for _, b := range nodes {
			wantConnect(t, a, b.Address())
		}
	}
	if len(nodes) == 0 {
		t.Error("got no address, want at least loopback")
	}
}

func TestCanBind(t *testing.T) {
	for _, c := range []struct {
		source, target string
		want           bool
	}{
		{"127.0.0.2", "127.0.0.1", true},
		{"10.0.0.1", "10.0.0.2", true},
		{"2001:db8::1", "2001:db8::2", true},
		{"::1", "::1", true},
		{"127.0.0.1", "10.0.0.2", false},
		{"10.0.0.1", "127.0.0.1", false},
		{"127.0.0.1", "::1", false},
		{"10.0.0.1", "2001:db8::2", false},
		{"0.0.0.0", "10.0.0.2", false},
		{"::", "2001:db8::2", false},
		{"fe80::1%eth0", "fe80::2%eth0", false},
	} {
		if got := canBind(netip.MustParseAddr(c.source), netip.MustParseAddr(c.target)); got != c.want {
			t.Errorf("from %s to %s: got %v, want %v", c.source, c.target, got, c.want)
		}
	}
	if canBind(netip.Addr{}, netip.MustParseAddr("10.0.0.2")) {
		t.Error("without a source: got true, want false")
	}
}
