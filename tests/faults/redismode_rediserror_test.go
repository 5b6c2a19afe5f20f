package faults

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestRedisModeRedisThatRefusesWritesCountsAsDown(t *testing.T) {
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
			lock := newHeldLock(t, r.URL())
			beforeFault := len(lock.server.Log()) // on a busy machine, the first connection can time out
			for _, command := range tc.fault {
				r.MustDo(t, command...)
			}
			awaitNotReady(lock.holder, tc.reason)
			lock.wantNotApplied()

			for _, command := range tc.repair {
				r.MustDo(t, command...)
			}
			lock.handOver()
			redismode.AwaitPermits(t, r, 1, 0)
			wantLoggedAfter(t, lock.server, beforeFault, "Redis is not ready")
			wantWriteLosses(t, lock.server, 0)
		})
	}
}

// wantNotApplied sends requests that must fail with CLUSTERDOWN. A later handOver fails if they had an effect.
func (lock *heldLock) wantNotApplied() {
	lock.t.Helper()
	lock.wantClusterDown([][]any{
		{"SEM.ACQUIRE", "k", "WAIT", 1},
		{"SEM.RELEASE", "k", "a"},
	})
}

func TestRedisModeMissingPermissionMakesServerUnready(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	r.MustDo(t, "ACL", "SETUSER", "default", "-fcall")
	awaitNotReady(lock.holder, "NOPERM")
	wantError(lock.holder, "BACKEND", "SEM.RELEASE", "k", "a")

	r.MustDo(t, "ACL", "SETUSER", "default", "+fcall")
	awaitReady(lock.holder)
	lock.handOver()
	wantLogged(t, lock.server, "Redis is misconfigured")
}

func TestRedisModeRedisClusterThatIsDownMakesServerUnready(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, "--cluster-enabled", "yes", "--cluster-announce-ip", redisd.IP())
	r.MustDo(t, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c := testserver.StartRedisMode(t, "redis-cluster://"+r.Addr).Dial()

	r.MustDo(t, "CLUSTER", "DELSLOTS", 16383) // a cluster with a missing slot refuses all keys
	awaitNotReady(c, "The cluster is down")

	r.MustDo(t, "CLUSTER", "ADDSLOTS", 16383)
	awaitReady(c)
	retry(c, "SEM.CREATE", "k", 1)
}

// With a volatile policy, a full Redis evicts every key that has an expiry before it runs the next command.
func TestRedisModeOutOfMemoryRejectsOnlyNewWork(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"noeviction", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			checkFullRedis(t, redisd.Run(t, "--maxmemory-policy", policy))
		})
	}
}

func checkFullRedis(t *testing.T, r *redisd.Server) {
	lock := newHeldLock(t, r.URL())
	c := lock.holder
	c.Acquire("other", "CAPACITY", 2, "HOLDER", "x", "LEASE", forever)
	c.Want("OK", "SEM.CREATE", "closed", 0)
	remoteWaiter := testserver.StartRedisMode(t, r.URL()).Dial()
	remoteWaiter.MustSend("SEM.ACQUIRE", "closed", "WAIT", forever)
	c.AwaitWaiters("closed", 1)

	r.MustDo(t, "CONFIG", "SET", "maxmemory", 1)
	for _, command := range [][]any{
		{"SEM.ACQUIRE", "other"},
		{"SEM.ACQUIRE", "other", "WAIT", 1000},
		{"SEM.ACQUIRE", "new", "CAPACITY", 1},
		{"SEM.CREATE", "new", 1},
	} {
		wantError(c, "OOM", command...)
	}
	c.Want(forever, "SEM.RENEW", "other", "x")
	c.Want(1, "SEM.RELEASE", "other", "x")
	noError(t, c.CheckUsage("other", 0, 2, 0))

	c.Want(forever, "SEM.RENEW", "k", "a")
	lock.handOver()

	// What a delete leaves for the other server has an expiry too.
	c.Want(1, "SEM.DELETE", "closed")
	remoteWaiter.WantError("NOSEM")

	wantLogged(t, lock.server, `"level":"ERROR","msg":"Redis is out of memory`)
	awaitReady(c)

	r.MustDo(t, "CONFIG", "SET", "maxmemory", 0)
	c.Acquire("other")
	redismode.AwaitPermits(t, r, 1, 0)
	wantWriteLosses(t, lock.server, 0)
}

func TestRedisModeKeyOfWrongTypeIsNeverModified(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL()).Dial()
	// Each semaphore is named after the key that is replaced. Not every command needs every key.
	for name, alwaysNeeded := range map[string]bool{"permits": true, "holders": true, "meta": true, "grants": false, "slots": false} {
		key := "sem:" + name + ":" + name
		c.Acquire(name, "CAPACITY", 2, "HOLDER", "a", "LEASE", forever)
		r.MustDo(t, "SET", key, "foreign")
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
			if got := r.MustDo(t, "GET", key); got != "foreign" {
				t.Fatalf("%v changed %s to %v", command, key, got)
			}
		}
		c.Acquire("unaffected", "CAPACITY", 10)
	}
}

func TestRedisModeWrongTypeErrorNamesTheKey(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL()).Dial()
	r.MustDo(t, "SET", "sem:k:permits", "foreign")
	for _, command := range [][]any{{"SEM.CREATE", "k", 1}, {"SEM.ACQUIRE", "k", "CAPACITY", 1}} {
		if got := wantError(c, "WRONGTYPE", command...); !strings.Contains(got, "sem:k:permits") {
			t.Errorf("%v: got %q, want the key name", command, got)
		}
	}
	r.MustDo(t, "DEL", "sem:k:permits")
	wantError(c, "NOSEM", "SEM.INFO", "k")
}
