package redismode

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// forever is a LEASE or WAIT, in milliseconds, that outlasts every test.
	forever = 600_000
	// shortHold is a --hold that keeps outage tests short, but exceeds a Redis call on a slow machine.
	shortHold = "2s"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventuallyWithin repeats attempt until it reports a duration within limit.
func eventuallyWithin(t *testing.T, limit time.Duration, attempt func() time.Duration) {
	t.Helper()
	testutil.Await(t, func() error {
		if took := attempt(); took > limit {
			return fmt.Errorf("took %v, want at most %v", took, limit)
		}
		return nil
	})
}

// server is a semserver process in Redis mode.
type server struct {
	*testserver.Node
	t *testing.T
}

func startServer(t *testing.T, url string, flags ...string) *server {
	t.Helper()
	return &server{Node: testserver.StartRedisMode(t, url, flags...), t: t}
}

func startServers(t *testing.T, n int, url string, flags ...string) []*server {
	t.Helper()
	servers := make([]*server, n)
	for i := range servers {
		servers[i] = startServer(t, url, flags...)
	}
	return servers
}

func (s *server) dial() *client {
	s.t.Helper()
	return &client{s.Dial()}
}

// wantLogged waits until the server has logged a message, and fails if it has done so more than once.
func (s *server) wantLogged(message string) {
	s.t.Helper()
	testutil.Until(s.t, "the log has "+message, func() bool { return strings.Contains(s.Log(), message) })
	if got := strings.Count(s.Log(), message); got != 1 {
		s.t.Errorf("%q was logged %d times, want once", message, got)
	}
}

// wantWriteLosses waits until the server has counted exactly n losses of writes. It first makes a call, because the
// call would reveal another one.
func (s *server) wantWriteLosses(n int) {
	s.t.Helper()
	c := s.dial()
	defer c.Close()
	c.retry("SEM.INFO", "k")
	c.awaitInfo("redis", fmt.Sprintf("redis_write_losses:%d\r\n", n))
}

// enqueue sends a waiting acquire for k on a new connection, and returns once the holder is in the queue.
func (s *server) enqueue(holder string, options ...any) *client {
	s.t.Helper()
	waiter, observer := s.dial(), s.dial()
	defer observer.Close()
	waiter.MustSend(append(acquireCommand(holder), options...)...)
	testutil.Until(s.t, holder+" is queued", func() bool { return slices.Contains(observer.Waiters("k"), holder) })
	return waiter
}

// acquireCommand returns an acquire for k that neither times out nor expires.
func acquireCommand(holder string) []any {
	return []any{"SEM.ACQUIRE", "k", "HOLDER", holder, "WAIT", forever, "LEASE", forever}
}

// client is a connection to a server. Its methods fail the test, so only the test's goroutine may call them.
type client struct{ *resptest.Client }

// wantError runs a command that must fail with the given code, and returns the message.
func (c *client) wantError(code string, command ...any) string {
	c.Helper()
	reply := c.MustDo(command...)
	if !resptest.IsError(reply, code) {
		c.Fatalf("%v: got %v, want %s", command, reply, code)
	}
	return fmt.Sprint(reply)
}

// retry repeats a command while Redis is unavailable, and returns the first other reply.
func (c *client) retry(command ...any) (reply any) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		if reply = c.MustDo(command...); unavailable(reply) {
			return fmt.Errorf("%v: %v", command, reply)
		}
		return nil
	})
	return reply
}

// unavailable reports whether a reply is one of the errors that clients get during a Redis outage.
func unavailable(reply any) bool {
	return resptest.IsError(reply, "CLUSTERDOWN") || resptest.IsError(reply, "UNCERTAIN")
}

// awaitInfo waits until a section of INFO contains want.
func (c *client) awaitInfo(section, want string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		if got := fmt.Sprint(c.MustDo("INFO", section)); !strings.Contains(got, want) {
			return fmt.Errorf("INFO %s does not contain %q:\n%s", section, want, got)
		}
		return nil
	})
}

// awaitReady waits until the server passes the health check of the libraries.
func (c *client) awaitReady() {
	c.Helper()
	testutil.Until(c.TB, "the server is ready", func() bool { return c.MustDo("SEM.PING") == resptest.Simple("PONG") })
}

// awaitNotReady waits until the server fails the health check of the libraries, with the given reason.
func (c *client) awaitNotReady(reason string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		reply := c.MustDo("SEM.PING")
		if !resptest.IsError(reply, "CLUSTERDOWN") || !strings.Contains(fmt.Sprint(reply), reason) {
			return fmt.Errorf("SEM.PING: got %v, want CLUSTERDOWN with %q", reply, reason)
		}
		return nil
	})
}

// pipeline sends commands in one write and returns their replies.
func pipeline(conn *resptest.Conn, commands ...[]any) ([]any, error) {
	var buf []byte
	for _, command := range commands {
		buf = resptest.Encode(buf, command...)
	}
	_, err := conn.Write(buf)
	replies := make([]any, len(commands))
	for i := 0; i < len(replies) && err == nil; i++ {
		replies[i], err = conn.Receive(resptest.Timeout)
	}
	return replies, err
}

// fixture is the semaphore k with one permit, which "a" holds and "b" waits for.
type fixture struct {
	t              *testing.T
	server         *server
	holder, waiter *client
	token          int64 // a's fencing token
}

func newFixture(t *testing.T, url string, flags ...string) *fixture {
	t.Helper()
	f := &fixture{t: t, server: startServer(t, url, append(flags, "--hold", shortHold)...)}
	f.holder = f.server.dial()
	f.holder.Want("OK", "SEM.CREATE", "k", 1)
	f.token = f.holder.Acquire("k", "HOLDER", "a", "LEASE", forever).Token
	f.waiter = f.server.enqueue("b")
	return f
}

// handOver checks that a still holds the permit and that releasing it grants it to b. Then b releases it.
func (f *fixture) handOver() {
	f.t.Helper()
	if got := f.holder.retry("SEM.CHECK", "k", "a", f.token); got != int64(1) {
		f.t.Fatalf("check a: got %v, want 1", got)
	}
	f.holder.retry("SEM.RELEASE", "k", "a")
	wantNewerToken(f.t, f.waiter.Granted(), f.token)
	f.waiter.Want(1, "SEM.RELEASE", "k", "b")
}

func wantNewerToken(t *testing.T, g resptest.Grant, previous int64) {
	t.Helper()
	if g.Token <= previous {
		t.Errorf("token of %s: got %d, want more than %d", g.Holder, g.Token, previous)
	}
}
