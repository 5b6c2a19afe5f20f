package redismode

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// awaitQueue waits until the queue of k in Redis consists of these holders, in this order.
func awaitQueue(t *testing.T, r *redisd.Server, holders ...any) {
	t.Helper()
	testutil.Await(t, func() error {
		if got := redisDo(t, r, "ZRANGE", "sem:k:queue", 0, -1).([]any); !slices.Equal(got, holders) {
			return fmt.Errorf("queue: got %v, want %v", got, holders)
		}
		return nil
	})
}

// Waiters with a known order of arrival share the queue with a load. Their tokens show the order of the grants.
func TestArrivalOrderAcrossServers(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, 3} {
		t.Run(fmt.Sprint(n, " servers"), func(t *testing.T) {
			r := redisd.Run(t)
			servers := startServers(t, n, r.URL())
			l := startLoad(t, servers, loadConfig{capacity: 3, clients: 24})
			c := servers[0].dial()
			for range 3 {
				l.awaitGrants(100)
				last := c.Acquire("k", "PERMITS", l.capacity, "WAIT", forever, "LEASE", forever)
				waiters := make([]*client, 24)
				for i := range waiters {
					waiters[i] = servers[rand.IntN(n)].enqueue(fmt.Sprint("w", i))
				}
				for _, w := range waiters {
					c.Want(1, "SEM.RELEASE", "k", last.Holder)
					g := w.Granted()
					wantNewerToken(t, g, last.Token)
					last = g
				}
				c.Want(1, "SEM.RELEASE", "k", last.Holder)
			}
			l.stop()
			awaitPermits(t, r, l.capacity, 0)
		})
	}
}

func TestQueueCommandsCoverAllServers(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	servers := startServers(t, 3, r.URL(), "--max-waiters", "3")
	c := servers[2].dial()
	g := c.Acquire("k", "CAPACITY", 1, "LEASE", forever)
	z, y, x := servers[0].enqueue("z"), servers[1].enqueue("y"), servers[0].enqueue("x")

	must(t, c.CheckUsage("k", 1, 0, 3))
	if got, want := c.Waiters("k"), []string{"z", "y", "x"}; !slices.Equal(got, want) {
		t.Errorf("SEM.WAITERS: got %v, want %v", got, want)
	}
	awaitQueue(t, r, "z", "y", "x")
	c.wantError("QUEUEFULL", acquireCommand("w")...)

	c.Want(1, "SEM.CANCEL", "k", "y")
	if got := y.MustReceive(); got != nil {
		t.Errorf("canceled waiter: got %v, want null", got)
	}
	retried := servers[1].enqueue("z")
	z.WantError("SUPERSEDED")
	awaitQueue(t, r, "z", "x")
	must(t, x.Close())
	awaitQueue(t, r, "z")

	c.Want(1, "SEM.RELEASE", "k", g.Holder)
	retried.Granted()
	awaitQueue(t, r)
	awaitPermits(t, r, 0, 1)
}
