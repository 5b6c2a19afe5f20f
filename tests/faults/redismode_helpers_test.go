package faults

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	forever = redismode.Forever
	// shortHold is a --hold that keeps outage tests short, but exceeds a Redis call on a slow machine.
	shortHold = "2s"
)

// wantLogged waits until the server has logged a message, and fails if it has done so more than once.
func wantLogged(t *testing.T, s *testserver.Node, message string) {
	t.Helper()
	wantLoggedAfter(t, s, 0, message)
}

// wantLoggedAfter is like wantLogged, but skips the first bytes of the log.
func wantLoggedAfter(t *testing.T, s *testserver.Node, offset int, message string) {
	t.Helper()
	testutil.Until(t, "the log has "+message, func() bool { return strings.Contains(s.Log()[offset:], message) })
	if got := strings.Count(s.Log()[offset:], message); got != 1 {
		t.Errorf("%q was logged %d times, want once", message, got)
	}
}

// wantWriteLosses waits until the server has counted exactly n losses of writes. It first makes a call, because the
// call would reveal another one.
func wantWriteLosses(t *testing.T, s *testserver.Node, n int) {
	t.Helper()
	c := s.Dial()
	defer c.Close()
	retry(c, "SEM.INFO", "k")
	awaitInfo(c, "redis", fmt.Sprintf("redis_write_losses:%d\r\n", n))
}

// wantError runs a command that must fail with the given code, and returns the message.
func wantError(c *resptest.Client, code string, command ...any) string {
	c.Helper()
	c.MustSend(command...)
	return c.WantError(code)
}

// retry repeats a command while Redis is unavailable, and returns the first other reply.
func retry(c *resptest.Client, command ...any) (reply any) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		reply = c.MustDo(command...)
		if redismode.Unavailable(reply) {
			return fmt.Errorf("%v: %v", command, reply)
		}
		return nil
	})
	return reply
}

// awaitInfo waits until a section of INFO contains want.
func awaitInfo(c *resptest.Client, section, want string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		if got := fmt.Sprint(c.MustDo("INFO", section)); !strings.Contains(got, want) {
			return fmt.Errorf("INFO %s does not contain %q:\n%s", section, want, got)
		}
		return nil
	})
}

// heldLock is the semaphore k with one permit, which "a" holds and "b" waits for.
type heldLock struct {
	t              *testing.T
	server         *testserver.Node
	holder, waiter *resptest.Client
	token          int64 // a's fencing token
}

func newHeldLock(t *testing.T, url string, flags ...string) *heldLock {
	t.Helper()
	lock := &heldLock{t: t, server: testserver.StartRedisMode(t, url, append(flags, "--hold", shortHold)...)}
	lock.holder = lock.server.Dial()
	lock.holder.Want("OK", "SEM.CREATE", "k", 1)
	lock.token = lock.holder.Acquire("k", "HOLDER", "a", "LEASE", forever).Token
	lock.waiter = redismode.Enqueue(t, lock.server, "b")
	return lock
}

// handOver checks that a still holds the permit and that releasing it grants it to b. Then b releases it.
func (lock *heldLock) handOver() {
	lock.t.Helper()
	if got := retry(lock.holder, "SEM.CHECK", "k", "a", lock.token); got != int64(1) {
		lock.t.Fatalf("check a: got %v, want 1", got)
	}
	retry(lock.holder, "SEM.RELEASE", "k", "a")
	wantNewerToken(lock.t, lock.waiter.Granted(), lock.token)
	lock.waiter.Want(1, "SEM.RELEASE", "k", "b")
}

func wantNewerToken(t *testing.T, g resptest.Grant, previous int64) {
	t.Helper()
	if g.Token <= previous {
		t.Errorf("token of %s: got %d, want more than %d", g.Holder, g.Token, previous)
	}
}

// awaitSameGrants waits until the copies of servers have grants, and the same size.
func awaitSameGrants(t *testing.T, servers ...*testserver.Node) {
	t.Helper()
	usedMemory := regexp.MustCompile(`used_memory:[1-9]\d*`)
	testutil.Await(t, func() error {
		var sizes []string
		for _, s := range servers {
			c := s.Dial()
			sizes = append(sizes, usedMemory.FindString(fmt.Sprint(c.MustDo("INFO", "memory"))))
			c.Close()
		}
		if sizes[0] == "" || len(slices.Compact(sizes)) > 1 {
			return fmt.Errorf("the copies have the sizes %q", sizes)
		}
		return nil
	})
}
