package redismode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRequestsFailWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	f := newFixture(t, r.URL())
	const ready = "semserver_ready:1\r\nsemserver_unready_reason:\r\n"
	f.holder.awaitInfo("server", ready)
	r.Kill()
	f.holder.awaitInfo("server", "semserver_ready:0\r\nsemserver_unready_reason:cannot use Redis: ")

	f.wantClusterDown([][]any{
		{"SEM.ACQUIRE", "k", "HOLDER", "c"},
		{"SEM.RELEASE", "k", "a"},
		{"SEM.RENEW", "k", "a"},
		{"SEM.CHECK", "k", "a", f.token},
		{"SEM.INFO", "k"},
		{"SEM.CREATE", "other", 1},
		{"SEM.SCAN", 0},
	})
	f.holder.Want("PONG", "PING")

	must(t, r.Start())
	f.holder.awaitInfo("server", ready)
	f.handOver()
	f.holder.wantError("NOSEM", "SEM.INFO", "other")
	awaitPermits(t, r, 1, 0)
}

// wantClusterDown runs commands that must fail with CLUSTERDOWN. They run concurrently, as each takes --hold.
func (f *fixture) wantClusterDown(commands [][]any) {
	f.t.Helper()
	clients := make([]*client, len(commands))
	for i, command := range commands {
		clients[i] = f.server.dial()
		clients[i].MustSend(command...)
	}
	for i, c := range clients {
		if got := c.MustReceive(); !resptest.IsError(got, "CLUSTERDOWN") {
			f.t.Errorf("%v: got %v, want CLUSTERDOWN", commands[i], got)
		}
	}
}

func TestWaitEndsWhileRedisIsDown(t *testing.T) {
	t.Parallel()
	const wait = 2 * time.Second
	r := redisd.Run(t, redisd.Durable()...)
	f := newFixture(t, r.URL())
	queued, start := f.server.dial(), time.Now()
	queued.MustSend("SEM.ACQUIRE", "k", "HOLDER", "c", "WAIT", wait.Milliseconds(), "LEASE", forever)
	testutil.Await(t, func() error { return f.holder.CheckUsage("k", 1, 0, 2) })
	r.Kill()

	queued.WantError("UNCERTAIN") // another server may have granted it a permit
	if took := time.Since(start); took < wait {
		t.Errorf("WAIT ended after %v, want at least %v", took, wait)
	}
	eventuallyWithin(t, 1200*time.Millisecond, func() time.Duration {
		start := time.Now()
		queued.wantError("CLUSTERDOWN", "SEM.ACQUIRE", "k", "WAIT", 100, "LEASE", forever) // never sent to Redis
		return time.Since(start)
	})

	must(t, r.Start())
	f.handOver()
	awaitPermits(t, r, 1, 0)
}

func TestServerReconnectsWithinASecond(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	f := newFixture(t, r.URL())
	eventuallyWithin(t, time.Second, func() time.Duration {
		r.Kill()
		f.holder.awaitInfo("server", "semserver_ready:0")
		must(t, r.Start())
		start := time.Now()
		f.holder.retry("SEM.CHECK", "k", "a", f.token)
		return time.Since(start)
	})
	f.handOver()
	awaitPermits(t, r, 1, 0)
}

// A paused Redis may still run the calls in its socket buffers when it resumes.
func TestRetryResolvesRequestsToPausedRedis(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	f := newFixture(t, r.URL())
	c := f.server.dial()
	c.Want("OK", "SEM.CREATE", "other", 1)
	acquire := []any{"SEM.ACQUIRE", "other", "HOLDER", "x", "LEASE", forever}
	release := []any{"SEM.RELEASE", "k", "a", "TOKEN", f.token}

	must(t, r.Pause())
	c.MustSend(acquire...)
	if got := f.holder.MustDo(release...); !unavailable(got) {
		t.Errorf("release: got %v, want CLUSTERDOWN or UNCERTAIN", got)
	}
	if got := c.MustReceive(); !resptest.IsError(got, "CLUSTERDOWN") && !strings.HasPrefix(fmt.Sprint(got), "UNCERTAIN holder x") {
		t.Errorf("acquire: got %v, want CLUSTERDOWN or UNCERTAIN holder x", got)
	}
	must(t, r.Resume())

	_, err := resptest.AsGrant(c.retry(acquire...))
	must(t, err)
	c.Want(1, "SEM.RELEASE", "other", "x")
	must(t, c.CheckUsage("other", 0, 1, 0))
	f.holder.retry(release...)
	f.waiter.Granted()
	f.waiter.Want(1, "SEM.RELEASE", "k", "b")
	awaitPermits(t, r, 1, 0)
}

func TestLoadSurvivesRedisRestarts(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t, redisd.Durable()...)
	servers := startServers(t, 2, r.URL(), "--hold", "300ms")
	l := startLoad(t, servers, loadConfig{capacity: 3, clients: 12, retry: true})
	l.awaitGrants(20)
	for _, downtime := range []time.Duration{0, 500 * time.Millisecond, 500 * time.Millisecond} {
		r.Kill()
		time.Sleep(downtime)
		must(t, r.Start())
		l.awaitGrants(100)
	}
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
	servers[0].wantWriteLosses(0)
}
