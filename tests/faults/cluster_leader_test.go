package faults

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// failoverGoal is the p95 target on an idle machine. The test enforces only failoverLimit, because the
	// machine may be busy.
	failoverGoal        = time.Second
	failoverLimit       = 5 * time.Second
	failoverRounds      = 20
	failoverRoundsShort = 6
)

// measureFailover repeatedly kills the leader and times an immediate acquire on another node.
func measureFailover(t testing.TB, rounds int) (p50, p95 time.Duration) {
	cluster := startCluster(t, 3)
	cluster.Nodes[0].Dial().Want("OK", "SEM.CREATE", "lock", 1000)
	var took []time.Duration
	for round := range rounds {
		killed := cluster.Leader()
		c := cluster.Without(killed)[round%2].Dial()
		c.Want("PONG", "PING")
		killed.Kill()
		start := time.Now()
		c.Acquire("lock", "HOLDER", fmt.Sprint("h", round))
		took = append(took, time.Since(start))
		killed.Start()
		killed.Dial().Acquire("lock", "HOLDER", fmt.Sprint("back", round))
	}
	slices.Sort(took)
	return took[len(took)/2], took[(len(took)*95+99)/100-1]
}

func TestFailoverLatency(t *testing.T) {
	t.Parallel()
	rounds := failoverRoundsShort
	if os.Getenv(envTime) != "" {
		rounds = failoverRounds
	}
	p50, p95 := measureFailover(t, rounds)
	t.Logf("acquire after the leader was killed, %d times: p50 %v, p95 %v (goal: %v)", rounds, p50, p95, failoverGoal)
	if p95 > failoverLimit {
		t.Errorf("p95: got %v, want at most %v", p95, failoverLimit)
	}
}

// A paused leader is replaced. When it resumes, it has pending requests and leases that look expired in its
// stale state. It must neither grant nor expire anything based on that state.
func TestResumedLeaderIgnoresStaleState(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	old := cluster.Leader()
	term := old.MustRaft().Term
	c, oldClient := cluster.Without(old)[0].Dial(), old.Dial()
	for _, key := range []string{"renewed", "reassigned", "taken"} {
		c.Want("OK", "SEM.CREATE", key, 1)
	}
	const lease = 8 * time.Second // long enough to elect a new leader and renew
	renewed := c.Acquire("renewed", "HOLDER", "a", "LEASE", lease.Milliseconds())
	reassigned := c.Acquire("reassigned", "HOLDER", "a", "LEASE", lease.Milliseconds())

	old.Pause()
	oldClient.MustSend("SEM.ACQUIRE", "taken", "HOLDER", "late", "LEASE", 60_000)
	oldClient.MustSend("SEM.CHECK", "renewed", "a", renewed.Token)
	oldClient.MustSend("SEM.RELEASE", "reassigned", "a", "TOKEN", reassigned.Token)
	cluster.LeaderAfter(term)
	c.Want(60_000, "SEM.RENEW", "renewed", "a", "LEASE", 60_000)
	c.Want(1, "SEM.RELEASE", "reassigned", "a")
	successor := c.Acquire("reassigned", "HOLDER", "b", "LEASE", 60_000)
	taken := c.Acquire("taken", "HOLDER", "b", "LEASE", 60_000)
	<-time.After(lease)
	old.Resume()

	if got := oldClient.MustReceive(); got != nil {
		t.Errorf("acquire of a held permit on the old leader: got %v, want null", got)
	}
	if got := oldClient.MustReceive(); got != int64(1) {
		t.Errorf("check of a renewed lease on the old leader: got %v, want 1", got)
	}
	if got := oldClient.MustReceive(); got != int64(0) {
		t.Errorf("release of a reassigned permit on the old leader: got %v, want 0", got)
	}
	for _, n := range cluster.Nodes {
		nodeClient := n.Dial()
		nodeClient.Want(1, "SEM.CHECK", "renewed", "a", renewed.Token)
		nodeClient.Want(1, "SEM.CHECK", "reassigned", "b", successor.Token)
		nodeClient.Want(1, "SEM.CHECK", "taken", "b", taken.Token)
	}
}

// This sequence can leave hashicorp/raft with a transfer that never ends, and the leader unable to write in any later term.
func TestLeaderGrantsAfterAnInterruptedTransfer(t *testing.T) {
	t.Parallel()
	cluster := startWithDiskFaults(t, 3)
	leader := cluster.Leader()
	target := cluster.Without(leader)[0]
	c := leader.Dial()

	// The target gets 32 entries per fsync, so it needs about eight seconds to catch up.
	target.Kill()
	for i := range 1200 {
		c.Acquire("pool", "CAPACITY", 10_000, "HOLDER", fmt.Sprint("h", i))
	}
	target.Disk.Slow(200 * time.Millisecond)
	target.Launch()
	target.AwaitRaft("a follower", func(s testserver.RaftStatus) bool { return s.Role == "follower" })

	leader.Dial().MustSend("SEM.NODE", "TRANSFER", target.ID)
	<-time.After(2500 * time.Millisecond)
	leader.Pause()
	<-time.After(1300 * time.Millisecond)
	leader.Resume()
	target.Disk.Heal()

	testutil.Await(t, func() error {
		if _, err := target.Query("SEM.NODE", "TRANSFER", leader.ID); err != nil {
			return err
		}
		_, err := leader.Query("SEM.ACQUIRE", "lock", "CAPACITY", 1, "HOLDER", "a")
		return err
	})
	if strings.Contains(leader.Log(), "a leadership transfer blocks all writes") {
		t.Error("the transfer got stuck, and only the watchdog has ended the outage")
	}
	for _, n := range cluster.Nodes {
		if strings.Contains(n.Log(), "voting nodes found") {
			t.Errorf("%v has reported a missing quorum", n)
		}
	}
}

func TestMinorityLeaderDoesNotGrant(t *testing.T) {
	t.Parallel()
	for name, rule := range map[string]netfault.Rule{"silence": {Hold: true}, "resets": {Cut: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 3)
			old := cluster.Leader()
			term := old.MustRaft().Term
			c, oldClient := cluster.Without(old)[0].Dial(), old.Dial()
			c.Want("OK", "SEM.CREATE", "lock", 1)

			cluster.Partition(rule, old)
			oldClient.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "minority", "LEASE", 60_000)
			cluster.LeaderAfter(term)
			g := c.Acquire("lock", "HOLDER", "majority", "LEASE", 60_000)
			cluster.Network.Heal()

			if got, err := resptest.AsGrant(oldClient.MustReceive()); err == nil {
				t.Errorf("in the minority: got %+v, want no grant", got)
			}
			oldClient.Want(1, "SEM.CHECK", "lock", "majority", g.Token)
			oldClient.Want(0, "SEM.RELEASE", "lock", "minority")
		})
	}
}

// The lease of a crashed holder expires on time although the leader changes every two seconds.
func TestLeaseExpiryAcrossLeaderChanges(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	c := cluster.Nodes[0].Dial()
	c.Want("OK", "SEM.CREATE", "lock", 1)
	const lease, transferInterval = 10 * time.Second, 2 * time.Second
	start := time.Now()
	c.Acquire("lock", "HOLDER", "dead", "LEASE", lease.Milliseconds())
	c.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "next", "WAIT", 60_000)

	changes := 0
	granted := make(chan error, 1)
	go func() { _, err := resptest.AsGrant(c.MustReceive()); granted <- err }()
	for moving := true; moving; {
		select {
		case err := <-granted:
			noError(t, err)
			moving = false
		case <-time.After(transferInterval):
			noError(t, transferLeadership(cluster))
			changes++
		}
	}

	took := time.Since(start)
	t.Logf("a lease of %v expired after %v and %d leader changes", lease, took, changes)
	if lower := lease - lease/100; took < lower {
		t.Errorf("lease expired after %v, want at least %v", took, lower)
	}
	if upper := lease + lease/100 + time.Duration(changes)*2*time.Second + slack; took > upper {
		t.Errorf("lease expired after %v, want at most %v", took, upper)
	}
}
