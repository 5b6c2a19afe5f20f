package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/redismode"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// With inSyncDelay, a replica lacks the last writes, but confirms them in time. With outOfSyncDelay, it is too late.
	inSyncDelay    = 75 * time.Millisecond
	outOfSyncDelay = 600 * time.Millisecond

	// fewerReplicas is part of the warning that a server has stopped waiting for a replica.
	fewerReplicas = "fewer Redis replicas are in sync"
)

func TestRedisModeKilledMasterLosesNoGrant(t *testing.T) {
	t.Parallel()
	testSentinelFailover(t, func(s *redisd.Sentinels) { killWithUnsentWrites(s.Servers[0]) })
}

func TestRedisModeCutOffMasterLosesNoGrant(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	testSentinelFailover(t, func(s *redisd.Sentinels) { s.Servers[0].Proxy.Silence() })
}

func TestRedisModePlannedFailoverLosesNoGrant(t *testing.T) {
	t.Parallel()
	testSentinelFailover(t, func(s *redisd.Sentinels) { startFailover(t, s) })
}

// The Sentinel that leads a failover tells the others in a hello message, which they sometimes miss. Here they miss all of
// them for longer than a server waits for a replica. The server's URL names only those two.
func TestRedisModeLateSentinelsLoseNoGrant(t *testing.T) {
	t.Parallel()
	s := redisd.RunProxiedSentinels(t)
	p := newPartition(t, s)
	p.sentinel.MustDo(t, "SENTINEL", "DEBUG", "PUBLISH-PERIOD", 100)
	late := &redisd.Sentinels{Watchers: s.Watchers[1:]}
	servers := redismode.StartServers(t, 2, late.URL())
	awaitReplicasInSync(2, servers...)

	wantNoLostGrant(t, servers, p.master, func() {
		setHellos := func(rule string) {
			for _, node := range slices.Concat(s.Servers, late.Watchers) {
				setUser(t, node, "minority", rule)
			}
		}
		setHellos("-publish")
		startFailover(t, s)
		time.Sleep(4 * time.Second) // more than one grace for the promoted replica, and less than two
		setHellos("+publish")
		noError(t, s.Moved(p.master))
	})
}

// A master hangs for longer than the servers wait for a replica. It comes back before the Sentinels name its successor.
func TestRedisModeMasterThatComesBackLosesNoGrant(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	testSentinelFailover(t, func(s *redisd.Sentinels) {
		for _, sentinel := range s.Watchers {
			sentinel.MustDo(t, "SENTINEL", "SET", redisd.Master, "down-after-milliseconds", 4000)
		}
		noError(t, s.Servers[0].Pause())
		testutil.Until(t, "a replica is promoted", func() bool {
			return s.Servers[1].Field("role") == "master" || s.Servers[2].Field("role") == "master"
		})
		noError(t, s.Servers[0].Resume())
	})
}

// An upgrade restarts a replica, and then promotes it.
func TestRedisModeFailoverToRestartedReplicaLosesNoGrant(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	testSentinelFailover(t, func(s *redisd.Sentinels) {
		s.Servers[2].MustDo(t, "CONFIG", "SET", "replica-priority", 0)
		s.Servers[1].Kill()
		time.Sleep(5 * time.Second) // the servers stop waiting for the replica
		noError(t, s.Servers[1].Start())
		time.Sleep(10 * time.Second)
		startFailover(t, s)
	})
}

func TestRedisModeMasterInMinorityLosesNoGrant(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := redisd.RunProxiedSentinels(t)
	for _, sentinel := range s.Watchers {
		// The Sentinels must notice the partition later than a server stops waiting for the replicas.
		sentinel.MustDo(t, "SENTINEL", "SET", redisd.Master, "down-after-milliseconds", 6000)
	}
	p := newPartition(t, s)
	servers := testserver.Nodes{p.startInMinority(s.URL()), testserver.StartRedisMode(t, s.URL())}
	awaitReplicasInSync(2, servers...)

	wantNoLostGrant(t, servers, p.master, func() {
		cutReplication(t, p.master)
		p.cutEverything()
		noError(t, s.Moved(p.master))

		// When the partition ends, the Sentinels' pings can get through before the news of the failover.
		p.setRules("+ping")
		time.Sleep(2 * time.Second)
		p.heal()
	})
}

func TestRedisModeKilledClusterMasterLosesNoGrant(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := redisd.RunProxiedCluster(t)
	servers := redismode.StartAsDocumentedUser(t, c.URL(), c.Servers)
	awaitReplicasInSync(1, servers...)

	old := clusterMaster(t, c)
	wantNoLostGrant(t, servers, old, func() {
		killWithUnsentWrites(old)
		noError(t, c.Moved("k", old))
	})

	// The new master has no replica, while the other two have one each.
	servers[0].AwaitLog(fewerReplicas)
	awaitReplicasInSync(0, servers...)
}

// testSentinelFailover checks that no grant is lost when a fault makes the Sentinels replace the master.
func testSentinelFailover(t *testing.T, fault func(*redisd.Sentinels)) {
	s := redisd.RunProxiedSentinels(t)
	servers := redismode.StartServers(t, 2, s.URL())
	awaitReplicasInSync(2, servers...)

	wantNoLostGrant(t, servers, s.Servers[0], func() {
		fault(s)
		noError(t, s.Moved(s.Servers[0]))
		s.KeepMaster(t) // a second failover can lose writes, because the new master has no replica in sync yet
	})
}

// wantNoLostGrant delays the replication of a master, and takes one new lock after another at the first server: before,
// during and after a failover. The second server must then refuse all those locks.
func wantNoLostGrant(t *testing.T, servers testserver.Nodes, master *redisd.Server, failOver func()) {
	t.Helper()
	master.Proxy.DelayReplication(inSyncDelay)

	var taken atomic.Int64 // the locks are named 0, 1, 2 and so on
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	a := servers[0].Dial()
	wg.Go(func() {
		for ctx.Err() == nil {
			reply, _ := a.Do("SEM.ACQUIRE", taken.Load(), "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
			if _, err := resptest.AsGrant(reply); err == nil {
				taken.Add(1)
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	awaitMoreLocks := func() {
		want := taken.Load() + 10
		testutil.Until(t, "the first server grants locks", func() bool { return taken.Load() >= want })
	}

	awaitMoreLocks()
	failOver()
	awaitMoreLocks()
	stop()

	// The old master may still be running, and must not vouch for the locks.
	master.Proxy.Shut()
	b := servers[1].Dial()
	awaitReady(b)
	for lock := range taken.Load() {
		if got := retry(b, "SEM.ACQUIRE", lock, "CAPACITY", 1, "HOLDER", "b"); got != nil {
			t.Fatalf("second acquire of the held lock %d: got %v, want no grant", lock, got)
		}
	}
	wantWriteLosses(t, servers[0], 0)
}

// killWithUnsentWrites kills a master, and drops the writes that are on their way to its replicas.
func killWithUnsentWrites(master *redisd.Server) {
	master.Proxy.Shut()
	master.Kill()
}

// startFailover sends SENTINEL FAILOVER until the Sentinel knows a replica that it can promote.
func startFailover(t *testing.T, s *redisd.Sentinels) {
	t.Helper()
	testutil.Await(t, func() error {
		_, err := s.Watchers[0].Do("SENTINEL", "FAILOVER", redisd.Master)
		return err
	})
}

func TestRedisModeBadReplicaIsNoOutage(t *testing.T) {
	t.Parallel()
	for _, setup := range []struct{ replicas, minReplicas int }{{1, 0}, {1, 1}, {2, 0}, {2, 1}} {
		for _, fault := range []string{"killed", "frozen", "behind"} {
			if setup.replicas == setup.minReplicas && fault == "killed" {
				continue // Redis itself refuses writes
			}
			t.Run(fmt.Sprintf("%s/replicas=%d/min=%d", fault, setup.replicas, setup.minReplicas), func(t *testing.T) {
				if setup.replicas != setup.minReplicas || fault != "behind" {
					skipIfShort(t)
				}
				t.Parallel()
				testBadReplica(t, fault, setup.replicas, setup.minReplicas)
			})
		}
	}
}

// testBadReplica breaks one replica and repairs it, while a library and a plain client take permits.
func testBadReplica(t *testing.T, fault string, replicas, minReplicas int) {
	master := redisd.Run(t, "--min-replicas-to-write", fmt.Sprint(minReplicas), "--min-replicas-max-lag", "60")
	replica, link := addReplica(t, master)
	for range replicas - 1 {
		addReplica(t, master)
	}
	s := testserver.StartRedisMode(t, master.URL())
	awaitReplicasInSync(replicas, s)
	awaitReplicaGauge(t, s, replicas)

	library, err := client.New(client.Config{Addrs: []string{s.Addr}})
	noError(t, err)
	defer library.Close()
	job, err := library.Acquire(t.Context(), "job", client.Capacity(1))
	noError(t, err)
	l := redismode.StartLoad(t, testserver.Nodes{s}, redismode.LoadConfig{Capacity: 1, Clients: 2})
	l.Loop("library", func(string) error {
		permit, err := library.Acquire(t.Context(), "k", client.FailOpen())
		if err != nil {
			return err
		}
		if !permit.Held() {
			return fmt.Errorf("the library has failed open: %w", permit.Outage())
		}
		l.Use(1)
		return permit.Release()
	})
	l.AwaitGrants(10)

	var repair func()
	switch fault {
	case "killed":
		replica.Kill()
		repair = func() { noError(t, replica.Start()) }
	case "frozen":
		noError(t, replica.Pause())
		repair = func() { noError(t, replica.Resume()) }
	case "behind":
		link.DelayReplication(outOfSyncDelay)
		repair = func() { link.DelayReplication(0) }
	}
	awaitReplicasInSync(replicas-1, s)
	l.AwaitGrants(100)
	awaitReplicaGauge(t, s, replicas-1)
	wantLogged(t, s, fewerReplicas)

	repair()
	awaitReplicasInSync(replicas, s)
	l.AwaitGrants(10)
	l.Stop()
	noError(t, job.Release())
}

// A full Redis refuses the health check's INCRBY. Since Redis 7.2, a WAIT without a write on its connection succeeds
// at once, so resent calls and health checks need writes of their own. "make test-valkey" tests that case.
func TestRedisModeFullRedisWaitsForSlowReplicaOnce(t *testing.T) {
	t.Parallel()
	master := redisd.Run(t)
	_, link := addReplica(t, master)
	s := testserver.StartRedisMode(t, master.URL(), "--hold", "1s")
	awaitReplicasInSync(1, s)
	c := s.Dial()
	retry(c, "SEM.ACQUIRE", "k", "CAPACITY", 1, "HOLDER", "a", "LEASE", forever)
	master.MustDo(t, "CONFIG", "SET", "maxmemory", 1)

	// Make the server resend the renewal on a new connection.
	link.Silence()
	c.MustSend("SEM.RENEW", "k", "a")
	time.Sleep(400 * time.Millisecond)
	master.MustDo(t, "CLIENT", "KILL", "TYPE", "normal")
	reply, err := c.Receive(resptest.Timeout)
	noError(t, err)
	if !redismode.Unavailable(reply) && !strings.Contains(s.Log(), fewerReplicas) {
		t.Errorf("renewal that the awaited replica lacks: got %v, want UNCERTAIN", reply)
	}

	link.DelayReplication(outOfSyncDelay)
	link.Restore()
	wantLogged(t, s, fewerReplicas)
	if got := retry(c, "SEM.RENEW", "k", "a"); got != int64(forever) {
		t.Errorf("renewal without the replica: got %v, want %d", got, forever)
	}
}

func TestRedisModeSendsNoWaitWithoutReplicas(t *testing.T) {
	t.Parallel()
	r := redisd.Run(t)
	s := testserver.StartRedisMode(t, r.URL())
	s.Dial().Acquire("k", "CAPACITY", 1)
	awaitHealthCheck(t, r)

	if got := r.Calls("wait"); got != 0 {
		t.Errorf("Redis got WAIT %d times, want never", got)
	}
	if strings.Contains(s.Log(), " replica") {
		t.Error("the log mentions replicas")
	}
}

// addReplica starts a replica that reaches its master through a proxy of its own.
func addReplica(t *testing.T, master *redisd.Server) (replica *redisd.Server, link *proxy.Proxy) {
	t.Helper()
	master.MustDo(t, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
	link, err := proxy.Start(master.Addr)
	noError(t, err)
	t.Cleanup(func() { link.Close() })

	host, port, _ := strings.Cut(link.Addr, ":")
	return redisd.Run(t, "--replicaof", host, port), link
}

// awaitReplicasInSync waits until each server awaits exactly n replicas.
func awaitReplicasInSync(n int, servers ...*testserver.Node) {
	for _, s := range servers {
		awaitInfo(s.Dial(), "redis", fmt.Sprintf("redis_awaited_replicas:%d\r\n", n))
	}
}

// awaitReplicaGauge waits until the server's metrics show exactly n awaited replicas.
func awaitReplicaGauge(t *testing.T, s *testserver.Node, n int) {
	t.Helper()
	want := fmt.Sprintf("semserver_redis_awaited_replicas %d", n)
	testutil.Until(t, "the metrics have "+want, func() bool {
		metrics, err := s.Get("/metrics")
		return err == nil && strings.Contains(metrics, "\n"+want+"\n")
	})
}

// skipIfShort leaves a slow test to the nightly run.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
