package redismode

import (
	"slices"
	"testing"

	"github.com/semserver/semserver/tests/internal/user"
	"github.com/semserver/semserver/tests/redisd"
)

func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	f := newFixture(t, s.URL())
	old := s.Servers[0]
	awaitReplication(t, old, 2)

	old.Kill()
	must(t, s.Moved(old))
	f.handOver()
}

func TestClusterResharding(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	f := newFixture(t, c.URL())
	reshard(t, c)
	f.handOver()
	awaitPermits(t, clusterMaster(t, c), 1, 0)
}

// awaitReplication waits until the replicas have all writes made so far to the master of k.
func awaitReplication(t *testing.T, master *redisd.Server, replicas int) {
	t.Helper()
	c := user.Dial(t, master.Addr)
	c.Want("OK", "SET", "{k}marker", 1) // WAIT covers only the writes up to this connection's last one
	c.Want(replicas, "WAIT", replicas, 0)
}

// clusterMaster returns the master that stores k.
func clusterMaster(t *testing.T, c *redisd.Cluster) *redisd.Server {
	t.Helper()
	master, err := c.Owner("k")
	must(t, err)
	return master
}

// reshard migrates the slot of k to the next master.
func reshard(t *testing.T, c *redisd.Cluster) {
	t.Helper()
	slot, err := c.Slot("k")
	must(t, err)
	next := (slices.Index(c.Servers, clusterMaster(t, c)) + 1) % 3
	must(t, c.Reshard(slot, c.Servers[next]))
}
