package faults

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeLoadSurvivesKilledAndPausedServers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := redismode.StartServers(t, 3, r.URL())
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 24, Retry: true})
	l.AwaitGrants(200)
	servers[2].Kill()
	l.AwaitGrants(200)
	servers[1].Pause()
	time.Sleep(4 * time.Second) // long enough to be considered dead
	servers[1].Resume()
	l.AwaitGrants(200)
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
	awaitQueue(t, r)
}

// No other server has a waiter, so only the reconciler can notice.
func TestRedisModeUndeliveredGrantOfKilledServerIsRevoked(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL(), "--reconcile-every", "200ms")
	c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "200ms").Dial()
	lock.server.Kill()
	c.Want(1, "SEM.RELEASE", "k", "a")
	redismode.AwaitPermits(t, r, 1, 0)
	awaitQueue(t, r)
}

func TestRedisModeWaiterKeepsPositionAtAnotherServer(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*heldLock){
		"SIGKILL": func(lock *heldLock) { lock.server.Kill() },
		"SIGTERM": func(lock *heldLock) {
			lock.server.Signal(syscall.SIGTERM)
			lock.waiter.WantError("SHUTDOWN")
			lock.server.AwaitExit()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			lock := newHeldLock(t, r.URL())
			other := testserver.StartRedisMode(t, r.URL())
			later := redismode.Enqueue(t, other, "c")
			stop(lock)
			awaitQueue(t, r, "c")

			lock.holder, lock.waiter = other.Dial(), redismode.Enqueue(t, other, "b")
			awaitQueue(t, r, "b", "c")
			lock.handOver()
			later.Granted()
			redismode.AwaitPermits(t, r, 0, 1)
		})
	}
}

func TestRedisModePausedServerLosesGrantAndRequeuesWaiter(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	other := testserver.StartRedisMode(t, r.URL())
	later := redismode.Enqueue(t, other, "c")

	lock.server.Pause()
	other.Dial().Want(1, "SEM.RELEASE", "k", "a")
	g := later.Granted()
	lock.server.Resume()

	awaitQueue(t, r, "b")
	later.Want(1, "SEM.RELEASE", "k", "c")
	wantNewerToken(t, lock.waiter.Granted(), g.Token)
	redismode.AwaitPermits(t, r, 0, 1)
}

func TestRedisModeReconcilerRepairsAfterRawClientCrash(t *testing.T) {
	t.Parallel()
	const grace = time.Second
	r := redisd.Run(t)
	testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", grace.String()).Dial().Want("OK", "SEM.CREATE", "k", 2)
	raw := redismode.DialRaw(t, r)

	noError(t, raw.Take("crashed", 100*time.Millisecond))
	redismode.AwaitPermits(t, r, 2, 0)

	start := time.Now()
	raw.Leak()
	redismode.AwaitPermits(t, r, 2, 0)
	if took := time.Since(start); took < grace {
		t.Errorf("permit restored after %v, want at least %v", took, grace)
	}
}

func TestRedisModeReconcilerRepairsBesideARenewingHolder(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	c := testserver.StartRedisMode(t, r.URL(), "--reconcile-every", "100ms").Dial()

	// A renewal at the very end of a watch still spoils it. With a free permit, the server then just watches again.
	c.Acquire("k", "CAPACITY", 3, "HOLDER", "job", "LEASE", forever)
	raw := redismode.DialRaw(t, r)
	raw.Leak()

	testutil.Until(t, "the permit is back", func() bool {
		c.Want(forever, "SEM.RENEW", "k", "job")
		time.Sleep(100 * time.Millisecond)
		return raw.MustDo("LLEN", raw.Permits) == int64(2)
	})
	redismode.AwaitPermits(t, r, 2, 1)
}

// awaitQueue waits until the queue of k in Redis consists of these holders, in this order.
func awaitQueue(t *testing.T, r *redisd.Server, holders ...any) {
	t.Helper()
	testutil.Await(t, func() error {
		if got := r.MustDo(t, "ZRANGE", "sem:k:queue", 0, -1).([]any); !slices.Equal(got, holders) {
			return fmt.Errorf("queue: got %v, want %v", got, holders)
		}
		return nil
	})
}
