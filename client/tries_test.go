package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

func opened(t *testing.T, config Config) *Client {
	t.Helper()
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func TestEveryServerIsNamedWithItsOwnReason(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dead := l.Addr().String()
	_ = l.Close()
	leaderless := testutil.Serve(t, testutil.InTurn("-CLUSTERDOWN no leader\r\n"))
	for _, addrs := range [][]string{{dead, leaderless.Addr()}, {leaderless.Addr(), dead}} {
		c := opened(t, Config{Addrs: addrs, Patience: -1})

		_, err := c.Call(t.Context(), "SEM.INFO", "k")

		if !errors.Is(err, ErrUnavailable) || !errors.Is(err, &Error{Code: "CLUSTERDOWN"}) {
			t.Errorf("got %v, want ErrUnavailable for CLUSTERDOWN", err)
		}
		for _, want := range []string{dead + ": dial", leaderless.Addr() + ": CLUSTERDOWN no leader"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q in it", err, want)
			}
		}
	}
}

func TestOutageThatLastsIsToldOnceWhileAcquireGoesOn(t *testing.T) {
	t.Parallel()
	for patience, want := range map[time.Duration]int{worthTelling / 2: 0, 30 * worthTelling: 1} {
		var looks atomic.Int64
		now := func() time.Duration { return time.Duration(looks.Add(1)) * worthTelling }
		c, err := newClient(Config{Addrs: []string{"/nowhere"}, Patience: patience}, now)
		if err != nil {
			t.Fatal(err)
		}
		var told []error

		_, err = c.Acquire(t.Context(), "k", OnOutage(func(why error) { told = append(told, why) }))

		if !errors.Is(err, ErrUnavailable) || len(told) != want {
			t.Errorf("patience of %v: got %v and %v told before, want ErrUnavailable and %d", patience, err, told, want)
		}
		for _, why := range told {
			if !errors.Is(why, ErrUnavailable) || !strings.Contains(why.Error(), "/nowhere: dial") {
				t.Errorf("got %v told, want the reason", why)
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestWhoeverStandsInLineIsToldThatTheServerCannotDecide(t *testing.T) {
	t.Parallel()
	s := testutil.Serve(t, func(words []string) string {
		if words[0] == "SEM.ACQUIRE" {
			return "" // it waits
		}
		return ":0\r\n"
	})
	s.SayInfo("$19\r\nsemserver_ready:0\r\n\r\n")
	c := opened(t, Config{Addrs: []string{s.Addr()}, Patience: testutil.Patience})
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)

	_, err := c.Acquire(ctx, "k", Wait(testutil.Patience), OnOutage(func(why error) { cancel(why) }))

	if want := s.Addr() + ": the server cannot decide"; !errors.Is(err, ErrUnavailable) || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v told, want ErrUnavailable and %q", err, want)
	}
}

func TestServersOwnWordsAreToldWhenItCannotDecide(t *testing.T) {
	const words = "CLUSTERDOWN Redis cannot be reached"
	s := testutil.Serve(t, testutil.InTurn("-"+words+"\r\n"))
	s.SayInfo("$19\r\nsemserver_ready:0\r\n\r\n")
	c := opened(t, Config{Addrs: []string{s.Addr()}, Patience: 200 * time.Millisecond})

	_, err := c.Acquire(t.Context(), "k")

	if !errors.Is(err, ErrUnavailable) || !strings.HasSuffix(err.Error(), s.Addr()+": "+words) {
		t.Errorf("got %v, want ErrUnavailable for %q", err, words)
	}
}

func TestWhatAnotherAttemptCannotMendIsToldAtOnce(t *testing.T) {
	for name, before := range map[string]int{"at first": 0, "after a connection that broke": 1} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			web := httptest.NewUnstartedServer(nil)
			web.Listener = &breaking{l, before}
			web.StartTLS()
			defer web.Close()
			c := opened(t, Config{Addrs: []string{l.Addr().String()}, TLS: &tls.Config{}, Patience: 1000 * testutil.Patience})

			_, err = c.Acquire(t.Context(), "k") // in time, or the test does not end

			if !errors.Is(err, ErrTurnedAway) || !strings.Contains(err.Error(), "unknown authority") {
				t.Errorf("got %v, want ErrTurnedAway for the unknown authority", err)
			}
		})
	}
}

// breaking is a listener whose first connections break.
type breaking struct {
	net.Listener
	left int
}

func (b *breaking) Accept() (net.Conn, error) {
	conn, err := b.Listener.Accept()
	if err == nil && b.left > 0 {
		b.left--
		_ = conn.Close()
	}
	return conn, err
}
