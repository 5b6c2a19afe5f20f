package redismode

import (
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestWaiterSurvivesSentinelFailover(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	f := newFixture(t, s.URL())
	old := s.Servers[0]
	awaitReplication(t, old, 2)

	old.Kill()
	must(t, s.Moved(old))
	f.handOver()
}

func TestWaiterSurvivesResharding(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	f := newFixture(t, c.URL())
	slot, to := nextMigration(t, c)
	from, err := c.OpenSlot(slot, to)
	must(t, err)
	must(t, redisd.MoveKey(from, to, "sem:{k}:holders"))
	f.wantClusterDown([][]any{{"SEM.ACQUIRE", "k"}, {"SEM.RELEASE", "k", "a"}})

	must(t, c.Reshard(slot, to))
	f.handOver()
	awaitPermits(t, clusterMaster(t, c), 1, 0)
}

func TestLoadSurvivesSentinelFailover(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	servers := startServers(t, 2, s.URL(), createDocumentedUser(t, s.Servers)...)
	testMasterCrash(t, servers, s.Servers[0], 2, func() *redisd.Server {
		must(t, s.Moved(s.Servers[0]))
		master, err := s.Leader()
		must(t, err)
		return master
	})
}

func TestLoadSurvivesClusterFailover(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	servers := startServers(t, 2, c.URL(), createDocumentedUser(t, c.Servers)...)
	old := clusterMaster(t, c)
	testMasterCrash(t, servers, old, 1, func() *redisd.Server {
		must(t, c.Moved("k", old))
		return clusterMaster(t, c)
	})
}

// testMasterCrash kills the master of k under load.
func testMasterCrash(t *testing.T, servers []*server, old *redisd.Server, replicas int, awaitNewMaster func() *redisd.Server) {
	l := startLoad(t, servers, loadConfig{capacity: 2, clients: 12, retry: true, lossy: true})
	awaitReplication(t, old, replicas)
	l.awaitGrants(100)
	old.Kill()
	master := awaitNewMaster()
	l.awaitGrants(100)
	l.stop()

	c := servers[0].dial()
	testutil.Await(t, func() error {
		c.retry("SEM.RECONCILE", "k")
		return c.CheckUsage("k", 0, l.capacity, 0)
	})
	awaitPermits(t, master, l.capacity, 0)
}

// Neither operation loses a write, so the capacity holds throughout.
func TestLoadSurvivesReshardingAndManualFailover(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	servers := startServers(t, 2, c.URL(), createDocumentedUser(t, c.Servers)...)
	l := startLoad(t, servers, loadConfig{capacity: 2, clients: 12, retry: true})
	l.awaitGrants(100)
	must(t, c.Reshard(nextMigration(t, c)))
	l.awaitGrants(100)

	master := clusterMaster(t, c)
	replica, err := c.Replica(master)
	must(t, err)
	// A replica takes over only the slots that it knows its master has.
	testutil.Until(t, "the replica knows of the migration", func() bool {
		_, err := replica.Do("GET", "k")
		return err != nil && strings.HasSuffix(err.Error(), master.Addr)
	})
	must(t, c.Promote(replica))
	l.awaitGrants(100)
	l.stop()
	awaitPermits(t, replica, l.capacity, 0)
	servers[0].wantWriteLosses(0)
}

func TestClusterFailoverThatLosesWritesIsDetected(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	s := startServer(t, c.URL())
	old := clusterMaster(t, c)
	replica, err := c.Replica(old)
	must(t, err)
	client := s.dial()
	client.retry("SEM.CREATE", "k", 1)
	awaitReplication(t, old, 1)

	redisDo(t, old, "ACL", "SETUSER", "default", "-psync", "-sync")
	redisDo(t, old, "CLIENT", "KILL", "TYPE", "replica")
	client.Acquire("k", "LEASE", forever)
	old.Kill()
	redisDo(t, replica, "CLUSTER", "FAILOVER", "TAKEOVER")

	s.wantLogged(lostWrites)
	s.wantWriteLosses(1)
}

// awaitReplication waits until the replicas have all writes made so far to the master of k.
func awaitReplication(t *testing.T, master *redisd.Server, replicas int) {
	t.Helper()
	c := resptest.NewClient(t, master.Addr)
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

// nextMigration returns the slot of k and a master to move it to.
func nextMigration(t *testing.T, c *redisd.Cluster) (int64, *redisd.Server) {
	t.Helper()
	slot, err := c.Slot("k")
	must(t, err)
	next := (slices.Index(c.Servers, clusterMaster(t, c)) + 1) % 3
	return slot, c.Servers[next]
}
