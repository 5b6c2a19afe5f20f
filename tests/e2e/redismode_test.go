package e2e

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// Waiters with a known order of arrival share the queue with a load. Their tokens show the order of the grants.
func TestRedisModeArrivalOrderAcrossServers(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, 3} {
		t.Run(fmt.Sprint(n, " servers"), func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			servers := redismode.StartServers(t, n, r.URL())
			l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 24})
			c := servers[0].Dial()
			for range 3 {
				l.AwaitGrants(100)
				last := c.Acquire("k", "PERMITS", l.Capacity, "WAIT", redismode.Forever, "LEASE", redismode.Forever)
				waiters := make([]*resptest.Client, 24)
				for i := range waiters {
					waiters[i] = redismode.Enqueue(t, servers[rand.IntN(n)], fmt.Sprint("w", i))
				}
				for _, w := range waiters {
					c.Want(1, "SEM.RELEASE", "k", last.Holder)
					g := w.Granted()
					if g.Token <= last.Token {
						t.Errorf("token of %s: got %d, want more than %d", g.Holder, g.Token, last.Token)
					}
					last = g
				}
				c.Want(1, "SEM.RELEASE", "k", last.Holder)
			}
			l.Stop()
			redismode.AwaitPermits(t, r, l.Capacity, 0)
		})
	}
}

func TestRedisModeRollingRestartLogsNoError(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	var servers testserver.Nodes
	for range 3 {
		servers = append(servers, testserver.Config{Redis: r.URL(), Routine: true}.Start(t))
	}

	for _, s := range servers {
		l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 12, Retry: true}) // its clients do not reconnect
		l.AwaitGrants(100)
		s.Restart()
		l.AwaitGrants(100)
		l.Stop()
	}
}

func TestRedisModeTransactionRunsInOrder(t *testing.T) {
	t.Parallel()
	c := testserver.StartRedisMode(t, redisd.Run(t).URL()).Dial()
	c.Want("OK", "MULTI")
	for _, command := range [][]any{
		{"SEM.CREATE", "x", 1}, {"SEM.ACQUIRE", "x", "HOLDER", "a"}, {"PING"}, {"SEM.ACQUIRE", "x", "HOLDER", "b", "WAIT", 60_000},
		{"SEM.HOLDERS", "x"}, {"SEM.CREATE", "y", 1}, {"SEM.ACQUIRE", "y", "HOLDER", "a"}, {"SEM.RELEASE", "x", "a"}, {"SEM.RELEASE", "nosuch", "a"},
		{"SEM.ACQUIRE", "y", "HOLDER", "a", "PERMITS", 2}, {"SEM.ACQUIRE", "x", "HOLDER", "b"},
	} {
		c.Want("QUEUED", command...)
	}
	got, ok := c.MustDo("EXEC").([]any)
	if !ok || len(got) != 11 {
		t.Fatalf("EXEC: got %v, want eleven replies", got)
	}
	for i, want := range map[int]string{0: "OK", 2: "PONG", 3: "<nil>", 5: "OK", 7: "1", 8: "0"} {
		if fmt.Sprint(got[i]) != want {
			t.Errorf("reply %d: got %v, want %s", i, got[i], want)
		}
	}
	for i, want := range map[int]string{1: "a", 6: "a", 10: "b"} {
		if grant, ok := got[i].([]any); !ok || fmt.Sprint(grant[0]) != want {
			t.Errorf("reply %d: got %v, want a grant to %s", i, got[i], want)
		}
	}
	if rows := got[4].([]any)[1].([]any); len(rows) != 1 || fmt.Sprint(rows[0].([]any)[0]) != "a" {
		t.Errorf("holders: got %v, want a", rows)
	}
	if _, failed := got[9].(error); !failed {
		t.Errorf("more permits for the same holder: got %v, want an error", got[9])
	}
}

func TestRedisModeTransactionWithAnUnsupportedRequestChangesNothing(t *testing.T) {
	t.Parallel()
	c := testserver.StartRedisMode(t, redisd.Run(t).URL()).Dial()
	for _, unsupported := range [][]any{{"SEM.GROUP", "x", "acme", "LIMIT", 1}, {"SEM.RESIZE", "x", 100_001}} {
		c.Want("OK", "MULTI")
		c.Want("QUEUED", "SEM.CREATE", "x", 1)
		c.MustSend(unsupported...)
		c.WantError("ERR")
		c.MustSend("EXEC")
		c.WantError("EXECABORT")
		c.MustSend("SEM.INFO", "x")
		c.WantError("NOSEM")
	}
}
