package faults

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	// renewedLease is the shortest lease that must survive a disk that hangs.
	renewedLease = 10 * time.Second
	// diskHang outlasts renewedLease. The long one is for runs with SEMSERVER_CHAOS_TIME.
	diskHang, longDiskHang = 12 * time.Second, 20 * time.Second
	// maxGrantGap is how soon grants must resume.
	maxGrantGap = 5 * time.Second
)

// Each node has a library client that holds a lease and keeps acquiring, including the leader.
func TestLeaderDiskHangs(t *testing.T) {
	t.Parallel()
	hang := diskHang
	if os.Getenv(envTime) != "" {
		hang = longDiskHang
	}
	cluster := startWithDiskFaults(t, 3)
	leader := cluster.Leader()

	ctx, stopLoad := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()

	var permits []*client.Permit
	for _, n := range cluster.Nodes {
		c := clientOf(t, cluster, n)
		permit, err := c.Acquire(t.Context(), "held", client.Capacity(3), client.Lease(renewedLease))
		noError(t, err)
		permits = append(permits, permit)

		load.Go(func() {
			gap := longestGrantGap(ctx, c)
			t.Logf("the client of %v (leader: %t) got no grant for %v", n, n == leader, gap.Round(time.Millisecond))
			if gap > maxGrantGap {
				t.Errorf("want at most %v", maxGrantGap)
			}
		})
	}

	// The worst moment is just before the first renewal, when a third of the lease has passed.
	<-time.After(renewedLease/3 - 200*time.Millisecond)
	leader.Disk.Hang()
	<-time.After(hang)
	awaitNotReady(leader.Dial(), "disk write stalled")
	for _, n := range cluster.Without(leader) {
		awaitReady(n.Dial())
	}
	leader.Disk.Heal()
	awaitReady(leader.Dial())

	for _, permit := range permits {
		if err := permit.Release(); err != nil {
			t.Errorf("a lease that was being renewed: %v", err)
		}
	}
	if !strings.Contains(leader.Log(), "handing over leadership") {
		t.Error("the leader has not logged the handover")
	}
}

func TestLeaderHandsOverWhenStableStoreHangs(t *testing.T) {
	t.Parallel()
	cluster := startWithDiskFaults(t, 3)
	leader := cluster.Leader()
	term := leader.MustRaft().Term
	leader.Dial().Want("OK", "SEM.CREATE", "lock", 1)

	leader.Disk.HangFiles("raft.db")
	leader.Dial().MustSend("SEM.NODE", "SNAPSHOT") // saves the log's lower bound there

	cluster.LeaderAfter(term).Dial().Acquire("lock", "HOLDER", "a")
	awaitNotReady(leader.Dial(), "disk write stalled")
}

func TestHangingSnapshotStopsNoRequests(t *testing.T) {
	t.Parallel()
	n := startWithDiskFaults(t, 1).Nodes[0]
	n.Disk.HangFiles("snapshots")
	n.Disk.TakeFsynced()
	n.Dial().MustSend("SEM.NODE", "SNAPSHOT")
	testutil.Until(t, "fsyncing a snapshot", func() bool {
		return strings.Contains(strings.Join(n.Disk.TakeFsynced(), " "), "snapshots")
	})

	n.Dial().Acquire("lock", "CAPACITY", 1, "HOLDER", "a")
	awaitReady(n.Dial())
}

func TestSharedStorageHangs(t *testing.T) {
	t.Parallel()
	cluster := startWithDiskFaults(t, 3)
	c := cluster.Leader().Dial()
	c.Acquire("lock", "CAPACITY", 1, "HOLDER", "a", "LEASE", 60_000) // makes the leader write every second

	for _, n := range cluster.Nodes {
		n.Disk.Hang()
	}
	for _, n := range cluster.Nodes {
		awaitNotReady(n.Dial(), "")
	}
	for _, n := range cluster.Nodes {
		n.Disk.Heal()
	}

	for _, n := range cluster.Nodes {
		awaitReady(n.Dial())
	}
	c.Want(1, "SEM.RELEASE", "lock", "a")
}

// At this speed, an election takes longer than the election timeout.
func TestLeaderIsElectedOnSlowDisks(t *testing.T) {
	t.Parallel()
	cluster := startWithDiskFaults(t, 3)
	leader := cluster.Leader()
	for _, n := range cluster.Nodes {
		n.Disk.Slow(100 * time.Millisecond)
	}

	leader.Kill()

	awaitReady(cluster.Leader().Dial())
}

// clientOf returns a library client that connects to one node first, and knows the others.
func clientOf(t *testing.T, cluster *testserver.Cluster, first *testserver.Node) *client.Client {
	t.Helper()
	addrs := append([]string{first.Addr}, cluster.Without(first).Addrs()...)
	c, err := client.New(client.Config{Addrs: addrs})
	noError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// longestGrantGap acquires and releases until ctx ends, and returns the longest time without a grant.
func longestGrantGap(ctx context.Context, c *client.Client) time.Duration {
	const pause = 5 * time.Millisecond
	var longest time.Duration
	lastGrant := time.Now()
	for ctx.Err() == nil {
		permit, err := c.Acquire(ctx, "busy", client.Capacity(100))
		longest = max(longest, time.Since(lastGrant))
		if err == nil {
			lastGrant = time.Now()
			permit.Release()
		}
		<-time.After(pause)
	}
	return longest
}
