package redismode

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/internal/testutil/redisd"
	"github.com/semserver/semserver/internal/testutil/resptest"
)

func TestRedisThatRejectsWritesCountsAsDown(t *testing.T) {
	t.Parallel()
	host, port, _ := strings.Cut(redisd.FreeAddr(), ":") // a replica of an unreachable master keeps its data
	for name, tc := range map[string]struct{ fault, repair []any }{
		"READONLY":   {[]any{"REPLICAOF", host, port}, []any{"REPLICAOF", "NO", "ONE"}},
		"NOREPLICAS": {[]any{"CONFIG", "SET", "min-replicas-to-write", 1}, []any{"CONFIG", "SET", "min-replicas-to-write", 0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			f := newFixture(t, r.URL())
			redisDo(t, r, tc.fault...)
			f.wantClusterDown([][]any{{"SEM.ACQUIRE", "k"}, {"SEM.RELEASE", "k", "a"}})
			redisDo(t, r, tc.repair...)
			f.handOver()
			awaitPermits(t, r, 1, 0)
		})
	}
}

func TestOutOfMemoryRejectsOnlyNewWork(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL())
	c := f.holder
	c.Acquire("other", "CAPACITY", 2, "HOLDER", "x", "LEASE", forever)

	redisDo(t, r, "CONFIG", "SET", "maxmemory", 1)
	for _, command := range [][]any{
		{"SEM.ACQUIRE", "other"},
		{"SEM.ACQUIRE", "other", "WAIT", 1000},
		{"SEM.ACQUIRE", "new", "CAPACITY", 1},
		{"SEM.CREATE", "new", 1},
	} {
		if got := c.wantError("BACKEND", command...); !strings.Contains(got, "OOM") {
			t.Errorf("%v: got %q, want BACKEND OOM", command, got)
		}
	}
	c.Want(forever, "SEM.RENEW", "other", "x")
	c.Want(1, "SEM.RELEASE", "other", "x")
	must(t, c.CheckUsage("other", 0, 2, 0))

	f.handOver()

	redisDo(t, r, "CONFIG", "SET", "maxmemory", 0)
	c.Acquire("other")
	awaitPermits(t, r, 1, 0)
}

func TestKeyOfWrongTypeIsNeverModified(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := startServer(t, r.URL()).dial()
	// Each semaphore is named after the key that is replaced. Not every command needs every key.
	for name, alwaysNeeded := range map[string]bool{"permits": true, "holders": true, "meta": true, "grants": false, "slots": false} {
		key := "sem:" + name + ":" + name
		c.Acquire(name, "CAPACITY", 2, "HOLDER", "a", "LEASE", forever)
		redisDo(t, r, "SET", key, "foreign")
		for _, command := range [][]any{
			{"SEM.RELEASE", name, "a"},
			{"SEM.ACQUIRE", name},
			{"SEM.ACQUIRE", name, "WAIT", 1000},
			{"SEM.RECONCILE", name},
			{"SEM.RESIZE", name, 3},
			{"SEM.DELETE", name},
			{"SEM.DELETE", name, "FORCE"},
		} {
			if got := c.MustDo(command...); alwaysNeeded && !resptest.IsError(got, "WRONGTYPE") {
				t.Errorf("%v: got %v, want WRONGTYPE", command, got)
			}
			if got := redisDo(t, r, "GET", key); got != "foreign" {
				t.Fatalf("%v changed %s to %v", command, key, got)
			}
		}
		c.Acquire("unaffected", "CAPACITY", 10)
	}
}

func TestWrongTypeErrorNamesTheKey(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := startServer(t, r.URL()).dial()
	redisDo(t, r, "SET", "sem:k:permits", "foreign")
	for _, command := range [][]any{{"SEM.CREATE", "k", 1}, {"SEM.ACQUIRE", "k", "CAPACITY", 1}} {
		if got := c.wantError("WRONGTYPE", command...); !strings.Contains(got, "sem:k:permits") {
			t.Errorf("%v: got %q, want the key name", command, got)
		}
	}
	redisDo(t, r, "DEL", "sem:k:permits")
	c.wantError("NOSEM", "SEM.INFO", "k")
}

func TestWaiterSurvivesBusyRedis(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, "--busy-reply-threshold", "200")
	f := newFixture(t, r.URL())
	raw := dialRaw(t, r)
	raw.MustSend("EVAL", "while true do end", 0)
	testutil.Until(t, "Redis is busy", func() bool { _, err := r.Do("PING"); return err != nil })
	f.holder.wantError("BACKEND", "SEM.RELEASE", "k", "a")

	redisDo(t, r, "SCRIPT", "KILL")
	raw.WantError("ERR")
	testutil.Until(t, "the next health check has passed", func() bool { return !resptest.IsError(f.holder.MustDo("SEM.INFO", "k"), "BACKEND") })
	f.handOver()
	awaitPermits(t, r, 1, 0)
}
