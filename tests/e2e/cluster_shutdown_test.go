package e2e

import (
	"fmt"
	"io"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// eachRole has a function for each role, which picks a node that has it.
var eachRole = map[string]func(*testserver.Cluster) *testserver.Node{
	"leader":   (*testserver.Cluster).Leader,
	"follower": func(cluster *testserver.Cluster) *testserver.Node { return cluster.Followers()[0] },
}

func TestClusterShutdownKeepsQueuePositions(t *testing.T) {
	t.Parallel()
	for role, pick := range eachRole {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			cluster := testserver.StartCluster(t, 3, "--waiter-grace", "60s")
			stopping := pick(cluster)
			rest := cluster.Without(stopping)
			admin := rest[0].Dial()
			admin.Want("OK", "SEM.CREATE", "pool", 1)
			last := admin.Acquire("pool", "HOLDER", "x", "LEASE", 600_000)
			var queue []*resptest.Client
			var names []string
			for i, node := range []*testserver.Node{stopping, rest[0], stopping, rest[1], stopping} {
				w := node.Dial()
				names = append(names, fmt.Sprint("w", i))
				w.MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600_000)
				admin.AwaitQueue("pool", names...)
				queue = append(queue, w)
			}

			stopping.Stop()

			// Reconnect in a different order.
			for _, i := range []int{4, 0, 2} {
				queue[i].WantError("SHUTDOWN")
				if _, err := queue[i].Receive(resptest.Timeout); err != io.EOF {
					t.Errorf("after SHUTDOWN: got %v, want the connection closed", err)
				}
				queue[i] = rest[i%2].Dial()
				queue[i].MustSend("SEM.ACQUIRE", "pool", "HOLDER", names[i], "WAIT", 600_000)
			}
			admin.AwaitReconnects("pool")
			admin.AwaitQueue("pool", names...)
			for i, w := range queue {
				admin.Want(1, "SEM.RELEASE", "pool", last.Holder)
				g := w.Granted()
				if g.Holder != names[i] || g.Token <= last.Token || g.Replayed {
					t.Errorf("grant %d: got %+v after %+v, want a new grant for %s", i, g, last, names[i])
				}
				last = g
			}
		})
	}
}

// The follower cannot take its waiter out of the queue, so it must not claim that the wait is over.
func TestClusterStoppedFollowerWithoutLeaderAnswersUncertain(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3, "--hold", "3s")
	follower := cluster.Followers()[0]
	admin := follower.Dial()
	admin.Acquire("lock", "CAPACITY", 1, "HOLDER", "x", "PERSIST")
	waiter := follower.Dial()
	waiter.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "w", "PERSIST", "WAIT", 600_000)
	admin.AwaitQueue("lock", "w")
	for _, other := range cluster.Without(follower) {
		other.Kill()
	}

	follower.Stop()

	waiter.WantError("UNCERTAIN")
}
