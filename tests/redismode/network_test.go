package redismode

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestDroppedConnectionsAreInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := startLoad(t, startServers(t, 2, r.URL()), loadConfig{capacity: 3, clients: 12})
	for range 15 {
		testutil.Until(t, "a server has subscribed", func() bool { return redisDo(t, r, "CLIENT", "KILL", "TYPE", "pubsub") != int64(0) })
		redisDo(t, r, "CLIENT", "KILL", "TYPE", "normal")
		l.awaitGrants(2 * l.capacity)
	}
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
}

// The proxy cuts the connections at a random byte of a call or a reply.
func TestPipelinesSurviveTruncatedCalls(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	servers := startServers(t, 2, url, "--hold", "30s")
	l := startLoad(t, servers, loadConfig{capacity: 10})
	for i := range 100 {
		conn := servers[i%2].dial().Conn
		l.loop(fmt.Sprint("client", i), func(prefix string) error { return acquireAndReleasePipelined(l, conn, prefix) })
	}
	for i := range 20 {
		before := commandCalls(r, "hello")
		p.BreakAfter(rand.IntN(30_000), i%2 == 0)
		testutil.Until(t, "a server has reconnected", func() bool { return commandCalls(r, "hello") > before })
		l.awaitGrants(2 * l.capacity)
	}
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
}

// acquireAndReleasePipelined tries ten acquires in one pipeline, and releases the grants in another.
func acquireAndReleasePipelined(l *load, conn *resptest.Conn, prefix string) error {
	var acquires, releases [][]any
	for i := range 10 {
		acquires = append(acquires, []any{"SEM.ACQUIRE", "k", "HOLDER", fmt.Sprint(prefix, ".", i), "LEASE", forever})
	}
	replies, err := pipeline(conn, acquires...)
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
	l.grants.Add(int64(len(releases)))
	l.use(int64(len(releases)))
	replies, err = pipeline(conn, releases...)
	for i, reply := range replies {
		if reply != int64(1) {
			return fmt.Errorf("%v: got %v, %v, want 1", releases[i], reply, err)
		}
	}
	return err
}

func TestPipelineIsConsistentAfterLostReply(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	c := startServer(t, url).dial()
	for range 3 { // the cut may hit a health check instead
		g := c.Acquire("k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
		p.BreakAfter(0, true)
		got, err := pipeline(c.Conn, []any{"SEM.RENEW", "k", "a"}, []any{"SEM.CHECK", "k", "a", g.Token}, []any{"SEM.RELEASE", "k", "a"})
		must(t, err)
		if lease, _ := got[0].(int64); lease <= 0 || got[1] != int64(1) || got[2] != int64(1) {
			t.Errorf("RENEW, CHECK, RELEASE: got %v, want a lease, 1, 1", got)
		}
		awaitPermits(t, r, 1, 0)
	}
}

// A client that gets UNCERTAIN may retry at another server. The first server must not revoke that grant.
func TestUncertainAcquireCanBeRetriedAtAnotherServer(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	p, url := startProxy(t, r)
	first, second := startServer(t, url, "--hold", shortHold).dial(), startServer(t, r.URL()).dial()
	first.Want("OK", "SEM.CREATE", "k", 1)

	p.DropReplies()
	if got := first.MustDo("SEM.ACQUIRE", "k", "HOLDER", "a", "LEASE", forever); !unavailable(got) {
		t.Fatalf("got %v, want UNCERTAIN or CLUSTERDOWN", got)
	}
	g := second.Acquire("k", "HOLDER", "a", "LEASE", forever)
	p.Break()
	p.Restore()

	if got := first.retry("SEM.ACQUIRE", "k", "HOLDER", "b", "WAIT", 600); got != nil {
		t.Errorf("acquire while a holds the permit: got %v, want null", got)
	}
	second.Want(1, "SEM.RELEASE", "k", "a", "TOKEN", g.Token)
	awaitPermits(t, r, 1, 0)
}
