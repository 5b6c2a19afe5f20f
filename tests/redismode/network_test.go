package redismode

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/semserver/semserver/internal/trial"
	"github.com/semserver/semserver/tests/internal/resp"
	"github.com/semserver/semserver/tests/internal/user"
	"github.com/semserver/semserver/tests/redisd"
)

func TestDroppedConnectionsAreInvisibleToClients(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	l := startLoad(t, startServers(t, 2, r.URL()), loadConfig{capacity: 3, clients: 12})
	for range 15 {
		trial.Until(t, "a server has subscribed", func() bool { return redisDo(t, r, "CLIENT", "KILL", "TYPE", "pubsub") != int64(0) })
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
		trial.Until(t, "a server has reconnected", func() bool { return commandCalls(r, "hello") > before })
		l.awaitGrants(2 * l.capacity)
	}
	l.stop()
	awaitPermits(t, r, l.capacity, 0)
}

// acquireAndReleasePipelined tries ten acquires in one pipeline, and releases the grants in another.
func acquireAndReleasePipelined(l *load, conn *resp.Conn, prefix string) error {
	var acquires, releases [][]any
	for i := range 10 {
		acquires = append(acquires, []any{"SEM.ACQUIRE", "k", "HOLDER", fmt.Sprint(prefix, ".", i), "LEASE", forever})
	}
	replies, err := pipeline(conn, acquires...)
	if err != nil {
		return err
	}
	for _, reply := range replies {
		if g, err := user.AsGrant(reply); err == nil {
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
