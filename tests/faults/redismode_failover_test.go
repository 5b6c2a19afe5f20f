package faults

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestRedisModeWaiterSurvivesSentinelFailover(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	lock := newHeldLock(t, s.URL())
	old := s.Servers[0]
	awaitReplication(t, old, 2)

	old.Kill()
	noError(t, s.Moved(old))
	lock.handOver()
}

func TestRedisModeWaiterSurvivesResharding(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	lock := newHeldLock(t, c.URL())
	slot, to := nextMigration(t, c, "k")
	from, err := c.OpenSlot(slot, to)
	noError(t, err)
	noError(t, redisd.MoveKey(from, to, "sem:{k}:holders"))
	lock.wantClusterDown([][]any{{"SEM.ACQUIRE", "k"}, {"SEM.RELEASE", "k", "a"}})

	noError(t, c.Reshard(slot, to))
	lock.handOver()
	redismode.AwaitPermits(t, clusterMaster(t, c), 1, 0)
}

// A library sends the requests of all semaphores on one connection.
func TestRedisModeStuckSlotHoldsUpNoOtherSemaphore(t *testing.T) {
	t.Parallel()
	const lease = 6 * time.Second // shorter than the library's retries
	cluster := redisd.RunCluster(t)
	s := testserver.StartRedisMode(t, cluster.URL(), "--reconcile-every", "1s")
	retry(s.Dial(), "SEM.CREATE", "k", 1)
	c, err := client.New(client.Config{Addrs: []string{s.Addr}})
	noError(t, err)
	defer c.Close()
	healthy, err := c.Acquire(t.Context(), "healthy", client.Capacity(1), client.Lease(lease))
	noError(t, err)

	slot, to := nextMigration(t, cluster, "k")
	_, err = cluster.OpenSlot(slot, to)
	noError(t, err)
	waiter := s.Dial()
	waiter.MustSend("SEM.ACQUIRE", "k", "WAIT", forever)

	_, err = c.Acquire(t.Context(), "k", client.Wait(0))
	if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "TRYAGAIN") {
		t.Errorf("acquire k: got %v, want ErrUnavailable with Redis's error", err)
	}
	if err := healthy.Release(); err != nil {
		t.Fatalf("release healthy: %v", err)
	}
	wantLogged(t, s, "TRYAGAIN")

	noError(t, cluster.Reshard(slot, to))
	waiter.Granted()
}

func TestRedisModeReconcilerSkipsStuckSlots(t *testing.T) {
	t.Parallel()
	cluster := redisd.RunCluster(t)
	creator := testserver.StartRedisMode(t, cluster.URL(), "--reconcile-every", "1h").Dial()
	retry(creator, "SEM.CREATE", "k", 1)
	retry(creator, "SEM.CREATE", "db", 1)
	redismode.DialRaw(t, clusterMaster(t, cluster)).Leak()

	// A pass meets these before k: the slot of its lock, slot 0, which is empty, and the slot of db.
	for _, key := range []string{"sem::reconciler", "", "db"} {
		_, err := cluster.OpenSlot(nextMigration(t, cluster, key))
		noError(t, err)
	}
	s := testserver.StartRedisMode(t, cluster.URL(), "--reconcile-every", "100ms", "--reconcile-grace", "100ms")
	redismode.AwaitPermits(t, clusterMaster(t, cluster), 1, 0)

	// A listing must not leave out a slot, or an export would be incomplete.
	if got := wantError(s.Dial(), "CLUSTERDOWN", "SEM.SCAN", 0); !strings.Contains(got, "ASK 0 ") {
		t.Errorf("SEM.SCAN: got %q, want Redis's error", got)
	}
}

func TestRedisModeLoadSurvivesSentinelFailover(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	servers := redismode.StartAsDocumentedUser(t, s.URL(), s.Servers)
	testMasterCrash(t, servers, s.Servers[0], 2, func() *redisd.Server {
		noError(t, s.Moved(s.Servers[0]))
		s.KeepMaster(t)
		master, err := s.Leader()
		noError(t, err)
		return master
	})
}

func TestRedisModeLoadSurvivesClusterFailover(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	servers := redismode.StartAsDocumentedUser(t, c.URL(), c.Servers)
	old := clusterMaster(t, c)
	testMasterCrash(t, servers, old, 1, func() *redisd.Server {
		noError(t, c.Moved("k", old))
		return clusterMaster(t, c)
	})
}

// testMasterCrash kills the master of k under load.
func testMasterCrash(t *testing.T, servers testserver.Nodes, old *redisd.Server, replicas int, awaitNewMaster func() *redisd.Server) {
	awaitReplicasInSync(replicas, servers...)
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 2, Clients: 12, Retry: true})
	l.AwaitGrants(100)
	old.Kill()
	master := awaitNewMaster()
	l.AwaitGrants(100)
	l.Stop()

	c := servers[0].Dial()
	testutil.Await(t, func() error {
		retry(c, "SEM.RECONCILE", "k")
		return c.CheckUsage("k", 0, l.Capacity, 0)
	})
	redismode.AwaitPermits(t, master, l.Capacity, 0)
}

// Neither operation loses a write, so the capacity holds throughout.
func TestRedisModeLoadSurvivesReshardingAndManualFailover(t *testing.T) {
	t.Parallel()
	c := redisd.RunCluster(t)
	servers := redismode.StartAsDocumentedUser(t, c.URL(), c.Servers)
	l := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 2, Clients: 12, Retry: true})
	l.AwaitGrants(100)
	noError(t, c.Reshard(nextMigration(t, c, "k")))
	l.AwaitGrants(100)

	master := clusterMaster(t, c)
	replica, err := c.Replica(master)
	noError(t, err)
	// A replica takes over only the slots that it knows its master has.
	testutil.Until(t, "the replica knows of the migration", func() bool {
		_, err := replica.Do("GET", "k")
		return err != nil && strings.HasSuffix(err.Error(), master.Addr)
	})
	noError(t, c.Promote(replica))
	l.AwaitGrants(100)
	l.Stop()
	redismode.AwaitPermits(t, replica, l.Capacity, 0)
	wantWriteLosses(t, servers[0], 0)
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
	noError(t, err)
	return master
}

// nextMigration returns the slot of a key and a master to move it to.
func nextMigration(t *testing.T, c *redisd.Cluster, key string) (int64, *redisd.Server) {
	t.Helper()
	slot, err := c.Slot(key)
	noError(t, err)
	owner, err := c.Owner(key)
	noError(t, err)
	next := (slices.Index(c.Servers, owner) + 1) % 3
	return slot, c.Servers[next]
}
