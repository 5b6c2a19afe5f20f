package conn

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/redisbackend/internal/timing"
)

func TestWaitTimeoutsLeaveMargins(t *testing.T) {
	const (
		redisTimer  = 100 * time.Millisecond // an idle Redis ends a WAIT up to this much too late
		defaultHold = 5 * time.Second
	)
	for _, timeout := range []time.Duration{DefaultTimeout, time.Second, 10 * time.Second} {
		opts := Options{Timeout: timeout}
		check := opts.checkWait()
		call := opts.callWait()

		if call <= check+redisTimer {
			t.Errorf("timeout %v: a replica can pass a check of %v, and be too late for a call of %v", timeout, check, call)
		}
		if call+redisTimer > timeout {
			t.Errorf("timeout %v: a WAIT of %v breaks the connection", timeout, call)
		}
		if stall := replicaPatience + check + call + 2*(redisTimer+timing.Retry); stall >= defaultHold {
			t.Errorf("timeout %v: a failed replica can stall calls for %v, want less than %v", timeout, stall, defaultHold)
		}
	}
}

// A failover may promote the one replica that lacks the call.
func TestCallNeedsEveryAwaitedReplica(t *testing.T) {
	t.Parallel()
	server, c := openServer(t, "--repl-diskless-sync-delay", "0")
	host, port, _ := strings.Cut(server.Addr, ":")
	redisd.Run(t, "--replicaof", host, port)
	replica := redisd.Run(t, "--replicaof", host, port)

	// Only the test checks this master's health, so the patience cannot end on a slow machine.
	m := c.newMaster(c.fallback.rdb)
	checkHealthUntil(t, m, 2)
	send := func() error {
		call := incr("n")
		m.send(t.Context(), []Call{call}, queued)
		return <-call.done
	}
	testutil.Await(t, send)

	replica.Kill()
	wantOutcome(t, send(), "unknown", errUnconfirmed.Error())
}

func TestReplicaPatienceAfterSilence(t *testing.T) {
	const silence = 6 * time.Second

	// Each case lists the times between checks that no replica confirms. Only the last check must end the patience.
	for name, gaps := range map[string][]time.Duration{
		"no silence":             {timing.HealthCheck, timing.HealthCheck, timing.HealthCheck},
		"begins between checks":  {silence, timing.HealthCheck, timing.HealthCheck},
		"begins during the WAIT": {timing.HealthCheck + DefaultTimeout, silence, timing.HealthCheck, timing.HealthCheck},
		"every check is slow":    {silence, silence, silence},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &master{client: &Client{sentinels: &sentinels{hook: &sentinelHook{}}}}
				m.checkReplicas(0, nil)

				for outage := range 2 {
					m.awaitedReplicas = 1
					for i, gap := range gaps {
						time.Sleep(gap)
						inSync, _ := m.checkReplicas(0, nil)
						awaited := inSync == 1
						if want := i < len(gaps)-1; awaited != want {
							t.Fatalf("outage %d, check %d: the replica is awaited: got %v, want %v", outage, i, awaited, want)
						}
					}
				}
			})
		})
	}
}

func TestMasterAtNewAddressGetsNoMorePatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hook := &sentinelHook{}
		m := &master{client: &Client{sentinels: &sentinels{hook: hook}}}
		hook.masterAddr.Store("old:6379")
		m.checkReplicas(0, nil)
		m.awaitedReplicas = 1

		time.Sleep(replicaPatience)
		hook.masterAddr.Store("new:6379")

		if got, _ := m.checkReplicas(0, nil); got != 0 {
			t.Errorf("awaited replicas after a failover: got %d, want 0", got)
		}
	})
}

func TestReplicaPatienceIsDoubledWhileASentinelNamesAnotherMaster(t *testing.T) {
	t.Parallel()
	s := redisd.RunSentinels(t)
	s.KeepMaster(t) // a busy machine must not cause a failover
	first := s.Watchers[0]
	silent := s.Watchers[1]
	dissenter := s.Watchers[2]
	url := "redis-sentinel://" + first.Addr + "/" + redisd.Master
	patient := open(t, url, func(o *Options) { o.Timeout = testutil.Timeout })
	impatient := open(t, url, shortTimeout)

	// Only the test uses this master and its list of Sentinels. One of them is out of reach when the list is made.
	known := &sentinels{client: patient, hook: patient.sentinels.hook, addrs: []string{first.Addr}}
	m := &master{client: &Client{sentinels: known}}
	must(t, dissenter.Pause())
	testutil.Until(t, "a Sentinel is out of reach", func() bool { return known.confirm() == nil && len(known.addrs) == 2 })
	must(t, dissenter.Resume())

	wantOver := func(when string, waited time.Duration, want bool) {
		t.Helper()
		m.confirmedAt = time.Now().Add(-waited)
		if got := m.isOutOfPatience(); got != want {
			t.Errorf("%s, after %v: the patience is over: got %v, want %v", when, waited, got, want)
		}
	}
	wantOver("all agree", replicaPatience, true)

	dissenter.MustDo(t, "SENTINEL", "REMOVE", redisd.Master)
	wantOver("one knows no master", replicaPatience, true)

	must(t, silent.Pause())
	known.client = impatient
	wantOver("one is silent", replicaPatience, true)

	host, port, _ := strings.Cut(redisd.Run(t).Addr, ":")
	dissenter.MustDo(t, "SENTINEL", "MONITOR", redisd.Master, host, port, 2)
	known.client = patient
	start := time.Now()
	wantOver("one names another master", replicaPatience, false)
	wantOver("one names another master", 2*replicaPatience, true)
	if took := time.Since(start); took >= patient.opts.Timeout {
		t.Errorf("the checks took %v, want them not to wait for the silent Sentinel", took)
	}
}

// The master cannot tell a replica that has failed from one that the Cluster has promoted meanwhile.
func TestSilentClusterMasterKeepsReplicaPatience(t *testing.T) {
	t.Parallel()
	server, m := clusterMasterThatLostItsReplica(t)

	must(t, server.Pause())
	checkHealthFor(m, replicaPatience)
	must(t, server.Resume())

	testutil.Until(t, "the master is back", m.checkHealth)
	if got := m.status.Load().awaitedReplicas; got != 1 {
		t.Fatalf("awaited replicas after the silence: got %d, want 1", got)
	}
	checkHealthUntil(t, m, 0)
}

// A Cluster's master refuses calls after a restart. If the patience began only afterwards, the outage would exceed --hold.
func TestRefusingClusterMasterUsesUpReplicaPatience(t *testing.T) {
	t.Parallel()
	server, m := clusterMasterThatLostItsReplica(t)

	do(t, server, "ACL", "SETUSER", "default", "-fcall")
	checkHealthFor(m, 2*replicaPatience) // with a margin, because a stall of this machine counts as silence
	do(t, server, "ACL", "SETUSER", "default", "+fcall")

	testutil.Until(t, "the master is back", m.checkHealth)
	if got := m.status.Load().awaitedReplicas; got != 0 {
		t.Errorf("awaited replicas after the refusals: got %d, want 0", got)
	}
}

// clusterMasterThatLostItsReplica returns a master that still awaits its dead replica. Only the test checks its health.
func clusterMasterThatLostItsReplica(t *testing.T) (*redisd.Server, *master) {
	t.Helper()
	cluster := redisd.RunCluster(t, "--cluster-replica-no-failover", "yes")
	server := owner(t, cluster, "a")
	replica, err := cluster.Replica(server)
	must(t, err)

	c := open(t, cluster.URL(), shortTimeout)
	node, err := c.rdb.(*redis.ClusterClient).MasterForKey(t.Context(), "a")
	must(t, err)
	m := c.newMaster(node)
	checkHealthUntil(t, m, 1)

	replica.Kill()
	return server, m
}

// checkHealthFor repeats the health check for d, whatever its result.
func checkHealthFor(m *master, d time.Duration) {
	for start := time.Now(); time.Since(start) < d; time.Sleep(timing.Retry) {
		m.checkHealth()
	}
}

// checkHealthUntil repeats the health check until m is usable and awaits that many replicas.
func checkHealthUntil(t *testing.T, m *master, replicas int) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("the master awaits %d replicas", replicas), func() bool {
		return m.checkHealth() && m.status.Load().awaitedReplicas == replicas
	})
}
