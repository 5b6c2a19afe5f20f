package faults

import (
	"errors"
	"flag"
	"log"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	envTime  = "SEMSERVER_CHAOS_TIME"
	envNodes = "SEMSERVER_CHAOS_NODES"
	envSeed  = "SEMSERVER_CHAOS_SEED"
	envRace  = "SEMSERVER_CHAOS_RACE"
)

func TestMain(m *testing.M) {
	if err := raiseParallelism(); err != nil {
		log.Fatal(err)
	}
	goleak.VerifyTestMain(m)
}

// raiseParallelism doubles the default of -parallel, because the clusters mostly wait.
func raiseParallelism() error {
	flag.Parse()
	given := false
	flag.Visit(func(fl *flag.Flag) { given = given || fl.Name == "test.parallel" })
	if given {
		return nil
	}
	return flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
}

// startCluster starts a cluster with a network that can fail. With the race detector, the servers of the parallel tests
// would be too slow to elect a leader between two faults.
func startCluster(t testing.TB, size int, flags ...string) *testserver.Cluster {
	t.Helper()
	cfg := testserver.Config{Flags: flags, NetworkFaults: true, NoRace: os.Getenv(envRace) == ""}
	return cfg.StartCluster(t, size)
}

// startWithDiskFaults is like startCluster, but the disks can hang too. That makes each flush a little slower.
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

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// envDuration returns the duration in an environment variable, or fallback if it is unset.
func envDuration(t *testing.T, variable string, fallback time.Duration) time.Duration {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return d
}
