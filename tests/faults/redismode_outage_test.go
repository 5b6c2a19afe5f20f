package faults

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeRequestsFailWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	lock := newHeldLock(t, r.URL())
	waiters := queueLibraryWaiters(t, lock.server, "jobs")
	const ready = "semserver_ready:1\r\nsemserver_unready_reason:\r\n"
	awaitInfo(lock.holder, "server", ready)
	r.Kill()
	awaitInfo(lock.holder, "server", "semserver_ready:0\r\nsemserver_unready_reason:cannot use Redis: ")

	lock.wantClusterDown([][]any{
		{"SEM.ACQUIRE", "k", "HOLDER", "c"},
		{"SEM.RELEASE", "k", "a"},
		{"SEM.RENEW", "k", "a"},
		{"SEM.CHECK", "k", "a", lock.token},
		{"SEM.INFO", "k"},
		{"SEM.CREATE", "other", 1},
		{"SEM.SCAN", 0},
	})
	lock.holder.Want("PONG", "PING")
	time.Sleep(time.Second) // for the libraries to hang up, and the server to give up on their waits

	noError(t, r.Start())
	awaitInfo(lock.holder, "server", ready)
	lock.holder.AwaitQueue("jobs", waiters...)
	lock.handOver()
	wantError(lock.holder, "NOSEM", "SEM.INFO", "other")
	redismode.AwaitPermits(t, r, 1, 0)
}

// queueLibraryWaiters queues three waiters that use the Go library with its defaults, and so reconnect in an outage. A
// plain client waits behind them, and stays connected. It returns the four holders, in the order of the queue.
func queueLibraryWaiters(t *testing.T, s *testserver.Node, key string) []string {
	t.Helper()
	c := s.Dial()
	c.Acquire(key, "CAPACITY", 1, "LEASE", forever)

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i := range 3 {
		library, err := client.New(client.Config{Addrs: []string{s.Addr}})
		noError(t, err)
		wg.Go(func() {
			defer library.Close()
			_, err := library.Acquire(t.Context(), key)
			if t.Context().Err() == nil {
				t.Errorf("waiter %d has stopped waiting: %v", i, err)
			}
		})
		testutil.Until(t, "the library's waiter is queued", func() bool { return len(c.Waiters(key)) > i })
	}

	holders := append(c.Waiters(key), "plain")
	s.Dial().MustSend("SEM.ACQUIRE", key, "HOLDER", "plain", "WAIT", forever)
	c.AwaitQueue(key, holders...)
	return holders
}

// wantClusterDown runs commands that must fail with CLUSTERDOWN. They run concurrently, as each takes --hold.
func (lock *heldLock) wantClusterDown(commands [][]any) {
	lock.t.Helper()
	clients := make([]*resptest.Client, len(commands))
	for i, command := range commands {
		clients[i] = lock.server.Dial()
		clients[i].MustSend(command...)
	}
	for i, c := range clients {
		if got := c.MustReceive(); !resptest.IsError(got, "CLUSTERDOWN") {
			lock.t.Errorf("%v: got %v, want CLUSTERDOWN", commands[i], got)
		}
	}
}

func TestRedisModeWaitEndsWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	const wait = 2 * time.Second
	r := redisd.Run(t, redisd.Durable()...)
	lock := newHeldLock(t, r.URL())
	queued, start := lock.server.Dial(), time.Now()
	queued.MustSend("SEM.ACQUIRE", "k", "HOLDER", "c", "WAIT", wait.Milliseconds(), "LEASE", forever)
	testutil.Await(t, func() error { return lock.holder.CheckUsage("k", 1, 0, 2) })
	r.Kill()

	queued.WantError("UNCERTAIN") // another server may have granted it a permit
	if took := time.Since(start); took < wait {
		t.Errorf("WAIT ended after %v, want at least %v", took, wait)
	}
	testutil.Within(t, 1200*time.Millisecond, func() time.Duration {
		start := time.Now()
		wantError(queued, "CLUSTERDOWN", "SEM.ACQUIRE", "k", "WAIT", 100, "LEASE", forever) // never sent to Redis
		return time.Since(start)
	})

	noError(t, r.Start())
	lock.handOver()
	redismode.AwaitPermits(t, r, 1, 0)
}

func TestRedisModeServerReconnectsWithinASecond(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	lock := newHeldLock(t, r.URL())
	testutil.Within(t, time.Second, func() time.Duration {
		r.Kill()
		awaitInfo(lock.holder, "server", "semserver_ready:0")
		noError(t, r.Start())
		start := time.Now()
		retry(lock.holder, "SEM.CHECK", "k", "a", lock.token)
		return time.Since(start)
	})
	lock.handOver()
	redismode.AwaitPermits(t, r, 1, 0)
}

// A paused Redis may still run the calls in its socket buffers when it resumes.
func TestRedisModeRetryResolvesRequestsToPausedRedis(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	lock := newHeldLock(t, r.URL())
	c := lock.server.Dial()
	c.Want("OK", "SEM.CREATE", "other", 1)
	acquire := []any{"SEM.ACQUIRE", "other", "HOLDER", "x", "LEASE", forever}
	release := []any{"SEM.RELEASE", "k", "a", "TOKEN", lock.token}

	noError(t, r.Pause())
	c.MustSend(acquire...)
	if got := lock.holder.MustDo(release...); !redismode.Unavailable(got) {
		t.Errorf("release: got %v, want CLUSTERDOWN or UNCERTAIN", got)
	}
	if got := c.MustReceive(); !resptest.IsError(got, "CLUSTERDOWN") && !strings.HasPrefix(fmt.Sprint(got), "UNCERTAIN holder x") {
		t.Errorf("acquire: got %v, want CLUSTERDOWN or UNCERTAIN holder x", got)
	}
	noError(t, r.Resume())

	_, err := resptest.AsGrant(retry(c, acquire...))
	noError(t, err)
	c.Want(1, "SEM.RELEASE", "other", "x")
	noError(t, c.CheckUsage("other", 0, 1, 0))
	retry(lock.holder, release...)
	lock.waiter.Granted()
	lock.waiter.Want(1, "SEM.RELEASE", "k", "b")
	redismode.AwaitPermits(t, r, 1, 0)
}

func TestRedisModeLoadSurvivesRedisRestarts(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	servers := redismode.StartServers(t, 2, r.URL(), "--hold", "300ms")
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 12, Retry: true})
	l.AwaitGrants(20)
	for _, downtime := range []time.Duration{0, 500 * time.Millisecond, 500 * time.Millisecond} {
		r.Kill()
		time.Sleep(downtime)
		noError(t, r.Start())
		l.AwaitGrants(100)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
	wantWriteLosses(t, servers[0], 0)
}
