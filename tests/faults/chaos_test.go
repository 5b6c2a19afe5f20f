package faults

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

const (
	defaultSeed = 1
	// Durations for the rounds that run by default.
	shortRound, shortMaxFault = 8 * time.Second, 2 * time.Second
	// Durations for TestSoak. Its longest faults exceed the grace period of waiters.
	soakRound, soakMaxFault = 30 * time.Second, 9 * time.Second
)

// A round runs one cluster under a random schedule of faults, and checks the history that its clients have recorded. The
// seed determines the schedule and the clients' choices, but not the timing of processes. So it may take several runs to
// reproduce a failure. Pass -artifacts to keep the history of a failed round.
//
// To add a fault, define it in chaos_faults_test.go and list it in this file.

func TestRandomFaultsSingleNode(t *testing.T) {
	t.Parallel()
	for name, faults := range map[string][]fault{
		"crashes and pauses":         {killLeader, pauseLeader},
		"restarts and disk failures": {restartGracefully, breakDisk, hangLeaderDisk},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runRound(t, round{nodes: 1, seed: testutil.EnvUint(t, envSeed, defaultSeed), duration: shortRound, maxFault: shortMaxFault, faults: faults})
		})
	}
}

// faultsFor returns the faults that apply to a cluster size. A fault listed twice runs twice as often.
func faultsFor(nodes int) []fault {
	if nodes == 1 {
		return []fault{killLeader, pauseLeader, restartGracefully, breakDisk, hangLeaderDisk}
	}
	return []fault{
		killLeader, killFollower, killAll, pauseLeader, pauseFollower, restartGracefully, breakDisk, transfer, transfer,
		isolateLeader, cutLeader, leaveLeaderInMinority, blockLeaderOutbound, blockLeaderInbound, blockFollowerInbound, breakOneLink,
		delayLinks, throttleLinks, stopIsolatedFollower,
		hangLeaderDisk, hangFollowerDisk, hangAllDisks, slowLeaderDisk,
	}
}

// TestSoak runs rounds with all faults for SEMSERVER_CHAOS_TIME, starting from a random seed. If the variable
// is unset, it runs one short round with a fixed seed.
func TestSoak(t *testing.T) {
	t.Parallel()
	nodes := int(testutil.EnvUint(t, envNodes, 1))
	total := envDuration(t, envTime, shortRound)
	seed := uint64(defaultSeed)
	if os.Getenv(envTime) != "" {
		seed = uint64(time.Now().UnixNano())
	}
	seed = testutil.EnvUint(t, envSeed, seed)
	t.Logf("reproduce with %s=%d", envSeed, seed)
	for start := time.Now(); time.Since(start) < total; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runRound(t, round{nodes: nodes, seed: seed, duration: min(soakRound, total), maxFault: min(soakMaxFault, total), faults: faultsFor(nodes)})
		})
	}
}

func TestRandomFaultsCluster(t *testing.T) {
	t.Parallel()
	for _, r := range []struct {
		name   string
		nodes  int
		faults []fault
	}{
		{"crashes and restarts", 3, []fault{killLeader, killFollower, killAll, restartGracefully}},
		{"pauses and disk failures", 3, []fault{pauseLeader, pauseFollower, breakDisk}},
		{"hanging disks", 3, []fault{hangLeaderDisk, hangFollowerDisk, hangAllDisks, slowLeaderDisk}},
		{"partitions", 3, []fault{isolateLeader, cutLeader, breakOneLink, transfer}},
		{"one-way partitions", 3, []fault{blockLeaderOutbound, blockLeaderInbound, blockFollowerInbound}},
		{"slow links", 3, []fault{delayLinks, throttleLinks, transfer, transfer}},
		{"all faults on five nodes", 5, faultsFor(5)},
	} {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			runRound(t, round{nodes: r.nodes, seed: testutil.EnvUint(t, envSeed, defaultSeed), duration: shortRound, maxFault: shortMaxFault, faults: r.faults})
		})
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
