package chaos

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/chaos/internal/testcluster"
)

// fillQueue creates a full semaphore and enqueues one waiter through each given node, in order. It returns
// the holder and the waiters.
func fillQueue(t *testing.T, tc *testcluster.Cluster, nodes ...int) (client, []client) {
	t.Helper()
	c := dial(t, tc.Addr(nodes[0]))
	c.Want("OK", "SEM.CREATE", "lock", 1)
	c.Acquire("lock", "HOLDER", "x", "LEASE", 60_000)
	var waiters []client
	var names []string
	for i, node := range nodes {
		w := dial(t, tc.Addr(node))
		names = append(names, fmt.Sprint("w", i))
		w.MustSend("SEM.ACQUIRE", "lock", "HOLDER", names[i], "LEASE", 60_000, "WAIT", 120_000)
		c.awaitQueue("lock", names...)
		waiters = append(waiters, w)
	}
	return c, waiters
}

// expectGrantOrder passes the permit down the queue and checks the order of the grants.
func expectGrantOrder(t *testing.T, c client, waiters []client, names ...string) {
	t.Helper()
	holder, token := "x", int64(0)
	for i, w := range waiters {
		c.Want(1, "SEM.RELEASE", "lock", holder)
		g := w.Granted()
		if g.Holder != names[i] || g.Token <= token {
			t.Errorf("grant %d: got %+v, want %s with a token above %d", i, g, names[i], token)
		}
		holder, token = g.Holder, g.Token
	}
	c.Want(1, "SEM.RELEASE", "lock", holder)
	if got := c.info("lock"); got["available"] != 1 || got["waiters"] != 0 {
		t.Errorf("final state: got %v, want a free permit and no waiters", got)
	}
}

func TestQueueSurvivesLeaderCrash(t *testing.T) {
	t.Parallel()
	tc := startCluster(t, 3)
	old := leader(t, tc)
	rest := others(tc, old)
	c, waiters := fillQueue(t, tc, rest[0], rest[1], rest[0], rest[1])

	tc.Kill(old)

	expectGrantOrder(t, c, waiters, "w0", "w1", "w2", "w3")
}

// The waiter retries on another node with the same holder ID.
func TestWaiterKeepsPositionAfterNodeCrash(t *testing.T) {
	for name, pick := range map[string]func(tc *testcluster.Cluster, leader int) int{
		"the leader": func(_ *testcluster.Cluster, leader int) int { return leader },
		"a follower": func(tc *testcluster.Cluster, leader int) int { return others(tc, leader)[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tc := startCluster(t, 3, "--waiter-grace", "60s")
			victim := pick(tc, leader(t, tc))
			rest := others(tc, victim)
			c, waiters := fillQueue(t, tc, rest[0], victim, rest[1])

			tc.Kill(victim)

			awaitLostNodeWaiters := func(want int64) {
				t.Helper()
				testutil.Await(t, func() error {
					if got := c.info("lock"); got["lost_node_waiters"] != want || got["waiters"] != 3 {
						return fmt.Errorf("got %v, want 3 waiters and %d of a lost node", got, want)
					}
					return nil
				})
			}
			awaitLostNodeWaiters(1)
			reconnected := dial(t, tc.Addr(rest[1]))
			reconnected.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "w1", "LEASE", 60_000, "WAIT", 120_000)
			awaitLostNodeWaiters(0)
			c.awaitQueue("lock", "w0", "w1", "w2")
			waiters[1] = reconnected
			expectGrantOrder(t, c, waiters, "w0", "w1", "w2")
		})
	}
}

func TestDisconnectFromFollowerRemovesWaiter(t *testing.T) {
	for name, hangUp := range map[string]func(c client) error{
		"close": func(c client) error { return c.Close() },
		"reset": func(c client) error { return c.Reset() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tc := startCluster(t, 3)
			lead := leader(t, tc)
			rest := others(tc, lead)
			c, waiters := fillQueue(t, tc, lead, rest[0], rest[1])

			must(t, hangUp(waiters[1]))

			c.awaitQueue("lock", "w0", "w2")
			expectGrantOrder(t, c, []client{waiters[0], waiters[2]}, "w0", "w2")
		})
	}
}
