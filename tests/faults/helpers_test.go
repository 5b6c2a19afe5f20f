package faults

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// These environment variables change the chaos tests.
const (
	envTime   = "SEMSERVER_CHAOS_TIME"   // duration of TestSoak, such as 10m; also makes its default seed random
	envNodes  = "SEMSERVER_CHAOS_NODES"  // cluster size of TestSoak: 1, 3 or 5
	envSeed   = "SEMSERVER_CHAOS_SEED"   // seed of the first round
	envLosses = "SEMSERVER_CHAOS_LOSSES" // how often Redis loses data in TestRedisModeRandomLosses, at least
	envRace   = "SEMSERVER_CHAOS_RACE"   // if set, -race also applies to the servers of startCluster
)

// startCluster starts a cluster with a network that can fail. With the race detector, the servers of the parallel tests
// would be too slow to elect a leader between two faults.
func startCluster(t testing.TB, size int, flags ...string) *testserver.Cluster {
	t.Helper()
	cfg := testserver.Config{Flags: flags, NetworkFaults: true, NoRace: os.Getenv(envRace) == ""}
	return cfg.StartCluster(t, size)
}

// startWithDiskFaults is like startCluster, but the disks can hang too. That makes each fsync a little slower.
func startWithDiskFaults(t testing.TB, size int) *testserver.Cluster {
	t.Helper()
	cfg := testserver.Config{NetworkFaults: true, DiskFaults: true, NoRace: os.Getenv(envRace) == ""}
	return cfg.StartCluster(t, size)
}

// transferLeadership asks the leader to hand over to another node.
func transferLeadership(cluster *testserver.Cluster) error {
	leader, _ := cluster.CurrentLeader()
	if leader == nil {
		return errors.New("no leader")
	}
	_, err := leader.Query("SEM.NODE", "TRANSFER")
	return err
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitReady waits until the server passes the health check of the libraries.
func awaitReady(c *resptest.Client) {
	c.Helper()
	testutil.Until(c.TB, "the server is ready", func() bool { return c.MustDo("SEM.PING") == resptest.Simple("PONG") })
}

// awaitNotReady waits until the server fails the health check of the libraries, with a reason that contains the
// given one.
func awaitNotReady(c *resptest.Client, reason string) {
	c.Helper()
	testutil.Await(c.TB, func() error {
		reply := c.MustDo("SEM.PING")
		if !resptest.IsError(reply, "CLUSTERDOWN") || !strings.Contains(fmt.Sprint(reply), reason) {
			return fmt.Errorf("SEM.PING: got %v, want CLUSTERDOWN with %q", reply, reason)
		}
		return nil
	})
}
