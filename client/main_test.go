package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is an in-memory server with the semaphore "s" of capacity 1, and a direct client.
type fixture struct {
	*testing.T
	addr   string
	direct *Client
}

func setup(t *testing.T, options ...semservertest.Option) *fixture {
	t.Parallel()
	f := &fixture{T: t, addr: semservertest.Start(t, options...)}
	f.direct = connect(t, f.addr)
	wantErr(t, f.direct.Create(t.Context(), "s", 1, CreateOptions{}), nil)
	return f
}

func connect(t testing.TB, addrs ...string) *Client { return open(t, Config{Addrs: addrs}) }

func open(t testing.TB, config Config) *Client {
	t.Helper()
	c, _ := openWithClock(t, config)
	return c
}

// openWithClock also returns a function that moves the client's clock forward, as a suspend would.
func openWithClock(t testing.TB, config Config) (c *Client, advance func(time.Duration)) {
	t.Helper()
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	var offset atomic.Int64
	c, err := newClient(config, func() time.Duration { return uptime() + time.Duration(offset.Load()) })
	wantErr(t, err, nil)
	t.Cleanup(func() { c.Close() })
	return c, func(d time.Duration) { offset.Add(int64(d)) }
}

func connectWithClock(t testing.TB, addrs ...string) (c *Client, advance func(time.Duration)) {
	return openWithClock(t, Config{Addrs: addrs})
}

// proxy returns a proxy to the server that can inject network faults.
func (f *fixture) proxy() *proxy.Proxy {
	p, err := proxy.Start(f.addr)
	wantErr(f, err, nil)
	f.Cleanup(func() { p.Close() })
	return p
}

// info returns a field of SEM.INFO.
func (f *fixture) info(field string) int64 {
	f.Helper()
	info, err := f.direct.Info(f.Context(), "s")
	wantErr(f, err, nil)
	return maps.Collect(info.Fields())[field].(int64)
}

// await waits until a field of SEM.INFO has the given value.
func (f *fixture) await(field string, want int64) {
	f.Helper()
	testutil.Until(f, fmt.Sprint(field, " is ", want), func() bool { return f.info(field) == want })
}

// isFreeAfterOutage restores the network once c has given up on all its commands. It reports whether the first request
// of c then finds the permit free.
func (f *fixture) isFreeAfterOutage(c *Client, network *proxy.Proxy) bool {
	f.Helper()
	c.pending.Wait()
	network.Restore()

	var info Info
	testutil.Await(f, func() (err error) {
		info, err = c.Info(f.Context(), "s")
		return err
	})
	return info.InUse == 0
}

// head returns the first waiter, if any.
func (f *fixture) head() WaiterInfo {
	for w := range f.direct.Waiters(f.Context(), "s") {
		return w
	}
	return WaiterInfo{}
}

func acquire(t testing.TB, c *Client, options ...Option) *Permit {
	t.Helper()
	p, err := c.Acquire(t.Context(), "s", options...)
	wantErr(t, err, nil)
	return p
}

// start runs Acquire in the background. The returned function waits for it and checks its error.
func start(ctx context.Context, t *testing.T, c *Client, options ...Option) func(want error) *Permit {
	var p *Permit
	result := make(chan error, 1)
	go func() {
		var err error
		p, err = c.Acquire(ctx, "s", options...)
		result <- err
	}()
	return func(want error) *Permit {
		t.Helper()
		testutil.Until(t, "Acquire returns", func() bool { return len(result) > 0 })
		wantErr(t, <-result, want)
		return p
	}
}

func wantErr(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("error = %v, want %v", got, want)
	}
}

func wantEqual[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// Replies for scripted servers.
const (
	granted   = "*4\r\n$5\r\ntoken\r\n:7\r\n$8\r\nlease_ms\r\n:60000\r\n"
	replayed  = "*6\r\n$5\r\ntoken\r\n:6\r\n$8\r\nlease_ms\r\n:60000\r\n$8\r\nreplayed\r\n:1\r\n"
	zero      = ":0\r\n"
	one       = ":1\r\n"
	minute    = "*2\r\n$8\r\nlease_ms\r\n:60000\r\n"
	notHeld   = "*4\r\n$8\r\nlease_ms\r\n:0\r\n$12\r\nlease_reason\r\n$8\r\nnot_held\r\n"
	denied    = "-NOPERM not allowed\r\n"
	conflict  = "-CONFLICT another change came first\r\n"
	down      = "-CLUSTERDOWN no leader\r\n"
	uncertain = "-UNCERTAIN outcome unknown\r\n"
)

// renewed returns a reply to SEM.RENEW.
func renewed(length time.Duration, reason LeaseReason) string {
	return fmt.Sprintf("*4\r\n$8\r\nlease_ms\r\n:%d\r\n$12\r\nlease_reason\r\n+%s\r\n", length.Milliseconds(), reason)
}

// scripted starts a server that sends the given replies in order, and then repeats the last one.
func scripted(t *testing.T, replies ...string) *testutil.Server {
	return testutil.Serve(t, testutil.Replies(replies...))
}

func wantCommands(t *testing.T, s *testutil.Server, want ...string) {
	t.Helper()
	if got := s.Commands(); !slices.Equal(got, want) {
		t.Errorf("commands = %q, want %q", got, want)
	}
}
