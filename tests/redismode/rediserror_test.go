package redismode

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisThatRefusesWritesCountsAsDown(t *testing.T) {
	t.Parallel()
	host, port, _ := strings.Cut(redisd.FreeAddr(), ":") // a replica of an unreachable master keeps its data
	for name, tc := range map[string]struct {
		fault, repair [][]any
		reason        string // why the server is not ready
	}{
		"READONLY": {
			fault:  [][]any{{"REPLICAOF", host, port}},
			repair: [][]any{{"REPLICAOF", "NO", "ONE"}},
			reason: "the server is a replica",
		},
		"MASTERDOWN": {
			fault:  [][]any{{"CONFIG", "SET", "replica-serve-stale-data", "no"}, {"REPLICAOF", host, port}},
			repair: [][]any{{"REPLICAOF", "NO", "ONE"}},
			reason: "the server is a replica",
		},
		"NOREPLICAS": {
			fault:  [][]any{{"CONFIG", "SET", "min-replicas-to-write", 1}},
			repair: [][]any{{"CONFIG", "SET", "min-replicas-to-write", 0}},
			reason: "NOREPLICAS",
		},
		"MISCONF": { // nobody can create a file in /proc
			fault:  [][]any{{"CONFIG", "SET", "dir", "/proc", "save", "3600 1000000"}, {"BGSAVE"}},
			repair: [][]any{{"CONFIG", "SET", "save", ""}},
			reason: "MISCONF",
		},
		"CLIENT PAUSE": {
			fault:  [][]any{{"CLIENT", "PAUSE", forever, "WRITE"}},
			repair: [][]any{{"CLIENT", "UNPAUSE"}},
			reason: "timeout",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t, "--enable-protected-configs", "yes")
			f := newFixture(t, r.URL())
			for _, command := range tc.fault {
				redisDo(t, r, command...)
			}
			f.holder.awaitNotReady(tc.reason)
			f.wantNotApplied()

			for _, command := range tc.repair {
				redisDo(t, r, command...)
			}
			f.handOver()
			awaitPermits(t, r, 1, 0)
			f.server.wantLogged("Redis is not ready")
			f.server.wantWriteLosses(0)
		})
	}
}

// wantNotApplied sends requests that must fail with CLUSTERDOWN. A later handOver fails if they had an effect.
func (f *fixture) wantNotApplied() {
	f.t.Helper()
	f.wantClusterDown([][]any{
		{"SEM.ACQUIRE", "k", "WAIT", 1},
		{"SEM.RELEASE", "k", "a"},
	})
}

func TestMissingPermissionMakesServerUnready(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL())
	redisDo(t, r, "ACL", "SETUSER", "default", "-fcall")
	f.holder.awaitNotReady("NOPERM")
	f.holder.wantError("BACKEND", "SEM.RELEASE", "k", "a")

	redisDo(t, r, "ACL", "SETUSER", "default", "+fcall")
	f.holder.awaitReady()
	f.handOver()
	f.server.wantLogged("Redis is misconfigured")
}

func TestRedisClusterThatIsDownMakesServerUnready(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, "--cluster-enabled", "yes", "--cluster-announce-ip", redisd.IP())
	redisDo(t, r, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c := startServer(t, "redis-cluster://"+r.Addr).dial()

	redisDo(t, r, "CLUSTER", "DELSLOTS", 16383) // a cluster with a missing slot refuses all keys
	c.awaitNotReady("The cluster is down")

	redisDo(t, r, "CLUSTER", "ADDSLOTS", 16383)
	c.awaitReady()
	c.retry("SEM.CREATE", "k", 1)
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
		c.wantError("OOM", command...)
	}
	c.Want(forever, "SEM.RENEW", "other", "x")
	c.Want(1, "SEM.RELEASE", "other", "x")
	must(t, c.CheckUsage("other", 0, 2, 0))

	f.handOver()
	f.server.wantLogged("Redis is out of memory")
	c.awaitReady()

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
	f.holder.awaitNotReady("BUSY")
	f.wantNotApplied()

	redisDo(t, r, "SCRIPT", "KILL")
	raw.WantError("ERR")
	f.handOver()
	awaitPermits(t, r, 1, 0)
}
