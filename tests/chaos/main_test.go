package chaos

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/tests/chaos/internal/testcluster"
	"github.com/semserver/semserver/tests/internal/node"
)

const (
	envTime  = "SEMSERVER_CHAOS_TIME"
	envNodes = "SEMSERVER_CHAOS_NODES"
	envSeed  = "SEMSERVER_CHAOS_SEED"
	envRace  = "SEMSERVER_CHAOS_RACE"
)

// binary is the server under test, built once for all tests.
var binary string

func TestMain(m *testing.M) { os.Exit(buildAndRun(m)) }

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "semserver-chaos-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	var flags []string
	if os.Getenv(envRace) != "" {
		flags = append(flags, "-race")
	}
	if binary, err = node.Build(dir, flags...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if err := raiseParallelism(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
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

// startCluster runs a cluster until the test ends. A panic or data race in a node fails the test.
func startCluster(t testing.TB, nodes int, flags ...string) *testcluster.Cluster {
	t.Helper()
	tc, err := testcluster.Open(testcluster.Config{Binary: binary, Nodes: nodes, Dir: t.TempDir(), Flags: flags})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(tc.Logs(60))
		}
		if err := tc.Close(); err != nil {
			t.Error(err)
		}
	})
	return tc
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// others returns all nodes except i.
func others(tc *testcluster.Cluster, i int) []int {
	var all []int
	for j := 1; j <= tc.Size(); j++ {
		if j != i {
			all = append(all, j)
		}
	}
	return all
}

// leader waits for a leader and returns it.
func leader(t testing.TB, tc *testcluster.Cluster) int {
	t.Helper()
	i, err := tc.AwaitLeader(0)
	must(t, err)
	return i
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
