package e2e

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// routine fails a test in which a node logs an error. The nodes take snapshots all the time, so that some coincide with
// the events.
var routine = testserver.Config{Routine: true, Flags: []string{"--snapshot-bytes", "4096"}}

// startRoutineLoad acquires and releases through each node until the test ends. The returned function waits for more grants.
// The clients ignore errors, because tests/faults checks what they see.
func startRoutineLoad(t *testing.T, nodes testserver.Nodes) (awaitGrants func()) {
	var grants atomic.Int64
	cycle := func(c *resptest.Conn, holder string) error {
		reply, err := c.Do("SEM.ACQUIRE", "load", "CAPACITY", 2, "HOLDER", holder, "LEASE", 500, "WAIT", 500)
		if err != nil {
			return err
		}
		if _, err := resptest.AsGrant(reply); err == nil {
			grants.Add(1)
		}
		_, err = c.Do("SEM.RELEASE", "load", holder)
		return err
	}

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i, addr := range nodes.Addrs() {
		wg.Go(func() {
			for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
				c, err := resptest.Dial(addr)
				if err != nil {
					continue
				}
				for err == nil && t.Context().Err() == nil {
					err = cycle(c, fmt.Sprint("client", i))
				}
				_ = c.Close()
			}
		})
	}

	return func() {
		t.Helper()
		want := grants.Load() + 20
		testutil.Until(t, "clients get permits", func() bool { return grants.Load() >= want })
	}
}

func TestClusterRestartsLogNoError(t *testing.T) {
	t.Parallel()
	cluster := routine.NewCluster(t, 3)
	awaitGrants := startRoutineLoad(t, cluster.Nodes)

	t.Log("first start, one node after the other")
	for _, n := range cluster.Nodes[1:] {
		n.Launch()
		n.AwaitLog("waiting for nodes")
	}
	cluster.Start()
	awaitGrants()

	t.Log("leadership transfer")
	awaitTransfer(t, cluster.Leader(), cluster.Followers()[0].ID)
	awaitGrants()

	t.Log("rolling restart")
	for _, n := range append(cluster.Followers(), cluster.Leader()) {
		n.Stop()
		awaitGrants()
		n.Start()
		cluster.AwaitMembers(3)
	}

	t.Log("full stop and start")
	for _, n := range cluster.Nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range cluster.Nodes {
		n.AwaitExit()
	}
	cluster.Start()
	awaitGrants()
}

// In Kubernetes, a new pod can reach the others before they can resolve its name.
func TestClusterReplacedNodeLogsNoError(t *testing.T) {
	t.Parallel()
	cfg := routine
	cfg.NetworkFaults = true
	cluster := cfg.StartCluster(t, 3)
	awaitGrants := startRoutineLoad(t, cluster.Nodes)
	replaced := cluster.Leader()

	replaced.Stop()
	replaced.Wipe()
	for _, other := range cluster.Without(replaced) {
		cluster.Network.Set(netfault.Rule{Cut: true}, netfault.Link{From: other.Number, To: replaced.Number})
	}
	replaced.Launch()
	replaced.AwaitLog("cannot reach the node")
	cluster.Network.Heal()

	replaced.AwaitReady()
	cluster.AwaitMembers(3)
	awaitGrants()
}

func TestClusterScalingLogsNoError(t *testing.T) {
	t.Parallel()
	cluster := routine.StartCluster(t, 3)
	awaitGrants := startRoutineLoad(t, cluster.Nodes)
	awaitGrants()

	join := cluster.Peers()
	added := testserver.Nodes{cluster.Add("--join", join), cluster.Add("--join", join)}
	added.Start()
	cluster.AwaitMembers(5)
	awaitTransfer(t, cluster.Nodes[0], added[0].ID)

	admin := cluster.Nodes[0].Dial()
	for _, n := range added {
		admin.Want(1, "SEM.NODE", "REMOVE", n.ID)
		n.AwaitRemoval()
		n.Launch() // as a supervisor would
		n.AwaitRemoval()
		awaitGrants()
	}
}

func TestClusterKeepsTheCapacityOfEachHolderThroughALeaderKill(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	leader := cluster.Leader()
	before := leader.Dial()
	before.Acquire("pool", "CAPACITY", 2, "HOLDER", "low", "LEASE", 600_000)
	before.Acquire("pool", "CAPACITY", 3, "HOLDER", "high", "LEASE", 600_000)

	leader.Kill()

	c := cluster.Leader().Dial()
	c.Want(nil, "SEM.ACQUIRE", "pool", "CAPACITY", 9, "HOLDER", "a")
	c.Want(1, "SEM.RELEASE", "pool", "low")
	c.Acquire("pool", "CAPACITY", 9, "HOLDER", "a", "LEASE", 600_000)
	c.Acquire("pool", "CAPACITY", 9, "HOLDER", "b", "LEASE", 600_000)
	c.Want(nil, "SEM.ACQUIRE", "pool", "CAPACITY", 9, "HOLDER", "c")
}
