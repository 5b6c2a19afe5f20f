package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// fillQueue creates a full semaphore and enqueues one waiter through each given node, in order. It returns
// the holder and the waiters.
func fillQueue(t *testing.T, nodes ...*testserver.Node) (*resptest.Client, []*resptest.Client) {
	t.Helper()
	c := nodes[0].Dial()
	c.Want("OK", "SEM.CREATE", "lock", 1)
	c.Acquire("lock", "HOLDER", "x", "LEASE", 60_000)
	var waiters []*resptest.Client
	var names []string
	for i, node := range nodes {
		w := node.Dial()
		names = append(names, fmt.Sprint("w", i))
		w.MustSend("SEM.ACQUIRE", "lock", "HOLDER", names[i], "LEASE", 60_000, "WAIT", 120_000)
		c.AwaitQueue("lock", names...)
		waiters = append(waiters, w)
	}
	return c, waiters
}

// expectGrantOrder passes the permit down the queue and checks the order of the grants.
func expectGrantOrder(t *testing.T, c *resptest.Client, waiters []*resptest.Client, names ...string) {
	t.Helper()
	holder, token := "x", int64(0)
	for i, w := range waiters {
		c.Want(1, "SEM.RELEASE", "lock", holder)
		g := w.Granted()
		if g.Holder != names[i] || g.Token <= token || g.Replayed {
			t.Errorf("grant %d: got %+v, want a new grant to %s with a token above %d", i, g, names[i], token)
		}
		holder, token = g.Holder, g.Token
	}
	c.Want(1, "SEM.RELEASE", "lock", holder)
	if got := resptest.Numbers(c.MustDo("SEM.INFO", "lock")); got["available"] != 1 || got["waiters"] != 0 {
		t.Errorf("final state: got %v, want a free permit and no waiters", got)
	}
}

// Unlike those of startCluster, these servers have the race detector whenever the test has it. So every pull request
// checks a failover for data races.
func TestQueueSurvivesLeaderCrash(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	old := cluster.Leader()
	rest := cluster.Without(old)
	c, waiters := fillQueue(t, rest[0], rest[1], rest[0], rest[1])

	old.Kill()

	expectGrantOrder(t, c, waiters, "w0", "w1", "w2", "w3")
}

// The waiter retries on another node with the same holder ID.
func TestWaiterKeepsPositionAfterNodeCrash(t *testing.T) {
	t.Parallel()
	for name, pick := range map[string]func(cluster *testserver.Cluster, leader *testserver.Node) *testserver.Node{
		"the leader": func(_ *testserver.Cluster, leader *testserver.Node) *testserver.Node { return leader },
		"a follower": func(cluster *testserver.Cluster, leader *testserver.Node) *testserver.Node {
			return cluster.Without(leader)[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3, "--waiter-grace", "60s")
			victim := pick(cluster, cluster.Leader())
			rest := cluster.Without(victim)
			c, waiters := fillQueue(t, rest[0], victim, rest[1])

			victim.Kill()

			awaitLostNodeWaiters := func(want int64) {
				t.Helper()
				testutil.Await(t, func() error {
					if got := resptest.Numbers(c.MustDo("SEM.INFO", "lock")); got["lost_node_waiters"] != want || got["waiters"] != 3 {
						return fmt.Errorf("got %v, want 3 waiters and %d of a lost node", got, want)
					}
					return nil
				})
			}
			awaitLostNodeWaiters(1)
			reconnected := rest[1].Dial()
			reconnected.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "w1", "LEASE", 60_000, "WAIT", 120_000)
			awaitLostNodeWaiters(0)
			c.AwaitQueue("lock", "w0", "w1", "w2")
			waiters[1] = reconnected
			expectGrantOrder(t, c, waiters, "w0", "w1", "w2")
		})
	}
}

// The dead node's waiters never retry. A permit that went to one of them would stay there for the whole lease.
func TestWaitersOfACrashedNodeKeepNoPermit(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3, "--waiter-grace", "1s")
			leader := awaitOldStreams(t, cluster)
			victim := leader
			if role == "follower" {
				victim = cluster.Without(leader)[0]
			}
			survivor := cluster.Without(victim)[0]
			_, waiters := fillQueue(t, victim, victim, survivor)
			c := survivor.Dial()

			victim.Kill()
			if victim != leader {
				// A grant that is in flight at the crash cannot be saved.
				testutil.Until(t, "the leader has seen the stream end", func() bool { return hasStreams(leader, 1) })
			}
			c.Want(1, "SEM.RELEASE", "lock", "x")

			c.AwaitQueue("lock")
			waiters[2].Granted()
		})
	}
}

// awaitOldStreams returns the leader of three nodes, once the followers' streams are so old that their end makes a suspect.
func awaitOldStreams(t *testing.T, cluster *testserver.Cluster) (leader *testserver.Node) {
	t.Helper()
	testutil.Until(t, "a leader keeps both streams for two seconds", func() bool {
		leader = cluster.Leader()
		for range 20 {
			if !hasStreams(leader, 2) {
				return false
			}
			time.Sleep(100 * time.Millisecond)
		}
		return true
	})
	return leader
}

// hasStreams reports whether exactly that many followers have a stream to the node.
func hasStreams(node *testserver.Node, count int) bool {
	metrics, err := node.Get("/metrics")
	return err == nil && strings.Contains(metrics, fmt.Sprintf("\nsemserver_forwarding_followers %d\n", count))
}

// The permit is granted before the leader declares the follower lost, so the follower later finds the grant in its log.
func TestReturningNodeHandsOutNoExpiredGrant(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*testserver.Cluster, *testserver.Node){
		"cut off": func(c *testserver.Cluster, n *testserver.Node) { c.Partition(netfault.Rule{Cut: true}, n) },
		"frozen":  func(_ *testserver.Cluster, n *testserver.Node) { n.Pause() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3)
			leader := cluster.Leader()
			follower := cluster.Without(leader)[0]
			c, waiter := leader.Dial(), follower.Dial()
			c.Acquire("lock", "CAPACITY", 1, "HOLDER", "a", "LEASE", 60_000)
			waiter.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "b", "LEASE", 5000, "WAIT", 120_000)
			c.AwaitQueue("lock", "b")

			fail(cluster, follower)
			c.Want(1, "SEM.RELEASE", "lock", "a")
			c.Acquire("lock", "HOLDER", "c", "LEASE", 60_000, "WAIT", 60_000)
			cluster.Network.Heal()
			follower.Resume()

			waiter.WantError("UNCERTAIN")
		})
	}
}

func TestDisconnectFromFollowerRemovesWaiter(t *testing.T) {
	t.Parallel()
	for name, hangUp := range map[string]func(c *resptest.Client) error{
		"close": func(c *resptest.Client) error { return c.Close() },
		"reset": func(c *resptest.Client) error { return c.Reset() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3)
			lead := cluster.Leader()
			rest := cluster.Without(lead)
			c, waiters := fillQueue(t, lead, rest[0], rest[1])

			noError(t, hangUp(waiters[1]))

			c.AwaitQueue("lock", "w0", "w2")
			expectGrantOrder(t, c, []*resptest.Client{waiters[0], waiters[2]}, "w0", "w2")
		})
	}
}
