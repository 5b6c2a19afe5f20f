package e2e

import (
	"crypto/x509"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestMaxLeaseOfADayOrMoreAllowsPersist(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"24h", "48h"} {
		c := testserver.Start(t, "--max-lease", limit).Dial()
		c.Acquire("pool", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
	}
}

func TestServerShortensTheIdleTimeOfNewLocksAndWarnsOnce(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--max-memory", "64KiB")
	c := n.Dial()
	for i := range 60 {
		name := fmt.Sprint("order:", i)
		c.Acquire(name, "CAPACITY", 1, "HOLDER", "a")
		c.MustDo("SEM.RELEASE", name, "a")
	}
	for name, want := range map[string]time.Duration{"order:0": 24 * time.Hour, "order:59": 2 * time.Minute} {
		if got := c.Info(name)["idle_ms"]; got != want.Milliseconds() {
			t.Errorf("%s: got idle_ms %d, want %v", name, got, want)
		}
	}

	n.Stop()
	if got := strings.Count(n.Log(), "add a template with a short idle time"); got != 1 {
		t.Errorf("got %d warnings, want 1", got)
	}
}

func TestServerEnforcesItsLimits(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--max-waiters", "1", "--max-semaphores", "2", "--max-wait", "50s", "--max-lease", "40s",
		"--default-lease", "7s", "--default-idle", "1m", "--max-clients", "4", "--config", tempFile(t, "semaphores: [{match: 'api:*', capacity: 2}]"))
	a, b, c := n.Dial(), n.Dial(), n.Dial()
	a.Want("OK", "SEM.CREATE", "pool", 1)

	if g := a.Acquire("pool", "HOLDER", "a"); g.Leased > 7000 {
		t.Errorf("default lease: got %d, want 7000", g.Leased)
	}
	refuse := func(code string, args ...any) {
		t.Helper()
		a.MustSend(args...)
		a.WantError(code)
	}
	refuse("ERR", "SEM.ACQUIRE", "pool", "LEASE", 40001)
	refuse("ERR", "SEM.RENEW", "pool", "a", "LEASE", 40001)
	refuse("ERR", "SEM.RESIZE", "pool", 1, "LEASE", 40001)
	refuse("ERR", "SEM.ACQUIRE", "pool", "HOLDER", "a", "FRESH", "PERSIST")
	refuse("ERR", "SEM.RENEW", "pool", "a", "PERSIST")
	a.Want("OK", "MULTI")
	refuse("ERR", "SEM.RENEW", "pool", "a", "PERSIST")
	refuse("EXECABORT", "EXEC")
	refuse("ERR", "SEM.ACQUIRE", "pool", "WAIT", 50001)

	b.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "b", "WAIT", 50000)
	a.AwaitWaiters("pool", 1)
	refuse("QUEUEFULL", "SEM.ACQUIRE", "pool", "HOLDER", "c", "WAIT", 50000)
	if got := a.MustDo("SEM.ACQUIRE", "pool", "HOLDER", "c"); got != nil {
		t.Errorf("without WAIT: got %v, want none", got)
	}

	a.Acquire("api:x", "HOLDER", "a")
	if i := a.Info("api:x"); i["capacity"] != 2 || i["idle_ms"] != 60000 {
		t.Errorf("semaphore by rule: got %v, want capacity 2 and idle 60000", i)
	}
	refuse("NOSEM", "SEM.ACQUIRE", "other")
	refuse("ERR", "SEM.CREATE", "third", 1)
	refuse("ERR", "SEM.ACQUIRE", "api:y")

	c.Want("PONG", "PING")
	n.Dial().Want("PONG", "PING")
	n.Dial().WantError("MAXCLIENTS") // exceeds --max-clients
}

func TestServerChangedPasswordNeedsNoRestart(t *testing.T) {
	t.Parallel()
	file := tempFile(t, "old\n")
	n := testserver.Start(t, "--password-file", file)
	n.Dial().Want("OK", "AUTH", "old")
	writeFile(t, file, "secret\n")
	c := n.Dial()
	testutil.Until(t, "the new password is accepted", func() bool {
		reply, err := c.Do("AUTH", "secret")
		return err == nil && reply == resptest.Simple("OK")
	})
	c.MustSend("AUTH", "old")
	c.WantError("WRONGPASS")
}

func TestRedisModeMaxMemoryRejectsOnlyNewWork(t *testing.T) {
	t.Parallel()
	url := redisd.Run(t).URL()
	c := testserver.StartRedisMode(t, url, "--max-memory", "64KiB").Dial()
	c.Acquire("lock", "CAPACITY", 1, "HOLDER", "a", "PERSIST")
	waiter := testserver.StartRedisMode(t, url, "--max-memory", "64KiB").Dial()
	waiter.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "b", "WAIT", 600_000)
	c.AwaitWaiters("lock", 1)

	label := strings.Repeat("x", 1000)
	acquire := func(holder any) any {
		return c.MustDo("SEM.ACQUIRE", "pool", "CAPACITY", 1000, "HOLDER", holder, "PERSIST", "LABEL", label)
	}
	holders := 0
	for holders < 100 && !resptest.IsError(acquire(holders), "OOM") {
		holders++
	}
	if holders < 32 || holders > 65 {
		t.Fatalf("got %d holders of 1,000 bytes in 64 KiB", holders)
	}
	if reply := fmt.Sprint(acquire("new")); !strings.Contains(reply, "--max-memory") {
		t.Errorf("got %q, want the name of the flag", reply)
	}
	info := fmt.Sprint(c.MustDo("INFO", "memory"))
	if !regexp.MustCompile(`(?s)used_memory:6\d{4}\r.*maxmemory:65536\r`).MatchString(info) {
		t.Errorf("got %q, want a full quota", info)
	}

	c.Acquire("pool", "HOLDER", 0, "PERSIST", "LABEL", label)
	c.Want(60_000, "SEM.RENEW", "pool", 0, "LEASE", 60_000)
	c.Want(1, "SEM.RELEASE", "lock", "a")
	waiter.Granted()

	c.Want(1, "SEM.RELEASE", "pool", 0)
	c.Want(1, "SEM.RELEASE", "pool", 1)
	c.Acquire("pool", "HOLDER", "new", "LABEL", label)
}

func TestServerMaxMemoryRejectsNewHolders(t *testing.T) {
	t.Parallel()
	c := testserver.Start(t, "--max-memory", "64KiB").Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1000)

	label := strings.Repeat("x", 1000)
	acquire := func(i int) any { return c.MustDo("SEM.ACQUIRE", "pool", "HOLDER", i, "PERSIST", "LABEL", label) }
	holders := 0
	for holders < 100 && !resptest.IsError(acquire(holders), "OOM") {
		holders++
	}
	if holders < 32 || holders > 65 {
		t.Fatalf("got %d holders of 1,000 bytes in 64 KiB", holders)
	}

	info := fmt.Sprint(c.MustDo("INFO", "memory"))
	if !regexp.MustCompile(`(?s)used_memory:6\d{4}\r.*maxmemory:65536\r`).MatchString(info) {
		t.Errorf("got %q, want a full quota", info)
	}

	c.Acquire("pool", "HOLDER", 0, "PERSIST", "FRESH", "LABEL", label)
	c.Want(1, "SEM.RELEASE", "pool", 0)
	c.Acquire("pool", "HOLDER", "n", "LABEL", label)
}

func TestServerReloadsOnSIGHUP(t *testing.T) {
	t.Parallel()
	config := tempFile(t, "{}")
	password := tempFile(t, "old")
	old, next := testutil.NewAuthority(t), testutil.NewAuthority(t)
	files := old.Issue(t, "127.0.0.1")
	n := testserver.Start(t, append(tlsFlags(files), "--config", config, "--password-file", password)...)

	writeFile(t, config, "log-level: grant")
	writeFile(t, password, "new")
	next.IssueAs(t, filepath.Dir(files.Key), func(*x509.Certificate) {}, "127.0.0.1")
	n.Signal(syscall.SIGHUP)
	n.AwaitLog("configuration reloaded")

	c := dialTLS(t, n.Addr, clientTLS(t, next, files))
	c.MustSend("AUTH", "old")
	c.WantError("WRONGPASS")
	c.Want("OK", "AUTH", "new")
	c.Acquire("pool", "CAPACITY", 1)
	n.AwaitLog("granted")
}
