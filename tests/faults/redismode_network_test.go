package faults

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeDroppedConnectionsAreInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := redismode.StartLoad(t, redismode.StartServers(t, 2, r.URL()), redismode.LoadConfig{Capacity: 3, Clients: 12})
	for range 15 {
		testutil.Until(t, "a server has subscribed", func() bool { return r.MustDo(t, "CLIENT", "KILL", "TYPE", "pubsub") != int64(0) })
		r.MustDo(t, "CLIENT", "KILL", "TYPE", "normal")
		l.AwaitGrants(2 * l.Capacity)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
}

// The proxy cuts the connections at a random byte of a call or a reply.
func TestRedisModePipelinesSurviveTruncatedCalls(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	servers := redismode.StartServers(t, 2, url, "--hold", "30s")
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 10})
	for i := range 100 {
		conn := servers[i%2].Dial().Conn
		l.Loop(fmt.Sprint("client", i), func(prefix string) error { return acquireAndReleasePipelined(l, conn, prefix) })
	}
	for i := range 20 {
		before := r.Calls("hello")
		p.BreakAfter(rand.IntN(30_000), i%2 == 0)
		testutil.Until(t, "a server has reconnected", func() bool { return r.Calls("hello") > before })
		l.AwaitGrants(2 * l.Capacity)
	}
	l.Stop()
	redismode.AwaitPermits(t, r, l.Capacity, 0)
}

// acquireAndReleasePipelined tries ten acquires in one pipeline, and releases the grants in another.
func acquireAndReleasePipelined(l *redismode.Load, conn *resptest.Conn, prefix string) error {
	var acquires, releases [][]any
	for i := range 10 {
		acquires = append(acquires, []any{"SEM.ACQUIRE", "k", "HOLDER", fmt.Sprint(prefix, ".", i), "LEASE", forever})
	}
	replies, err := conn.Pipeline(acquires...)
	if err != nil {
		return err
	}
	for _, reply := range replies {
		if g, err := resptest.AsGrant(reply); err == nil {
			releases = append(releases, []any{"SEM.RELEASE", "k", g.Holder})
		} else if reply != nil {
			return err
		}
	}
	l.Grants.Add(int64(len(releases)))
	l.Use(int64(len(releases)))
	replies, err = conn.Pipeline(releases...)
	for i, reply := range replies {
		if reply != int64(1) {
			return fmt.Errorf("%v: got %v, want 1", releases[i], reply)
		}
	}
	return err
}

func TestRedisModePipelineIsConsistentAfterLostReply(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	c := testserver.StartRedisMode(t, url).Dial()
	for range 3 { // the cut may hit a health check instead
		g := c.Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
		p.BreakAfter(0, true)
		release := []any{"SEM.RELEASE", "k", "a"}
		got, err := c.Pipeline([]any{"SEM.RENEW", "k", "a"}, []any{"SEM.CHECK", "k", "a", g.Token}, release, release)
		noError(t, err)
		if lease, _ := got[0].(int64); lease <= 0 || got[1] != int64(1) || got[2] != int64(1) || got[3] != int64(0) {
			t.Errorf("RENEW, CHECK, RELEASE, RELEASE: got %v, want a lease, 1, 1, 0", got)
		}
		redismode.AwaitPermits(t, r, 1, 0)
	}
}

// A client that gets UNCERTAIN may retry at another server. The first server must not revoke that grant.
func TestRedisModeUncertainAcquireCanBeRetriedAtAnotherServer(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	first, second := testserver.StartRedisMode(t, url, "--hold", shortHold).Dial(), testserver.StartRedisMode(t, r.URL()).Dial()
	first.Want("OK", "SEM.CREATE", "k", 1)

	p.DropReplies()
	if got := first.MustDo("SEM.ACQUIRE", "k", "HOLDER", "a", "LEASE", forever); !redismode.Unavailable(got) {
		t.Fatalf("got %v, want UNCERTAIN or CLUSTERDOWN", got)
	}
	g := second.Acquire("k", "HOLDER", "a", "LEASE", forever)
	p.Break()
	p.Restore()

	if got := retry(first, "SEM.ACQUIRE", "k", "HOLDER", "b", "WAIT", 600); got != nil {
		t.Errorf("acquire while a holds the permit: got %v, want null", got)
	}
	second.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
	redismode.AwaitPermits(t, r, 1, 0)
}

// startProxy runs a proxy to r until the test ends, and returns it with its URL.
func startProxy(t *testing.T, r *redisd.Server) (*proxy.Proxy, string) {
	t.Helper()
	p, err := proxy.Start(r.Addr)
	noError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p, "redis://" + p.Addr
}
