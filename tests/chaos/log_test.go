package chaos

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/chaos/internal/testcluster"
	"github.com/semserver/semserver/tests/internal/netfault"
)

// A partitioned leader appends entries that never commit, and truncates them when it rejoins. The truncation
// must not prevent a restart.
func TestRestartAfterLogTruncation(t *testing.T) {
	tc := startCluster(t, 3)
	old := leader(t, tc)
	_, term := tc.Leader()
	c, oldClient := dial(t, tc.Addr(others(tc, old)[0])), dial(t, tc.Addr(old))
	c.Want("OK", "SEM.CREATE", "lock", 2)

	tc.Net.Set(netfault.Rule{Hold: true}, netfault.Partition(3, old)...)
	oldClient.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "uncommitted")
	testutil.Await(t, func() error { return checkLeaderAmong(tc, others(tc, old), term) })
	g := c.Acquire("lock", "HOLDER", "a", "LEASE", 60_000)
	tc.Net.Heal()
	testutil.Await(t, func() error { return checkFollower(tc, old, others(tc, old)[0]) })

	tc.Kill(old)
	must(t, tc.Start(old))
	must(t, tc.Ready(old))
	dial(t, tc.Addr(old)).Want(1, "SEM.CHECK", "lock", "a", g.Token)
}

// checkFollower returns nil if node i is a follower and has caught up with other.
func checkFollower(tc *testcluster.Cluster, i, other int) error {
	role, _, err := testcluster.Role(tc.Addr(i))
	if err != nil {
		return err
	}
	if role != "follower" {
		return fmt.Errorf("node %d is %s, want a follower", i, role)
	}
	return checkCaughtUp(tc, i, other)
}

// checkCaughtUp returns nil if node i has applied at least as many entries as other.
func checkCaughtUp(tc *testcluster.Cluster, i, other int) error {
	got, err := testcluster.Applied(tc.Addr(i))
	if err != nil {
		return err
	}
	want, err := testcluster.Applied(tc.Addr(other))
	if err != nil {
		return err
	}
	if got < want {
		return fmt.Errorf("node %d has applied %d entries of %d", i, got, want)
	}
	return nil
}

func TestFollowerCatchesUpAfterDiskFailure(t *testing.T) {
	tc := startCluster(t, 3)
	lead := leader(t, tc)
	broken, other := others(tc, lead)[0], others(tc, lead)[1]
	c := dial(t, tc.Addr(other))
	c.Want("OK", "SEM.CREATE", "pool", 1000)
	must(t, tc.BreakDisk(broken))
	for i := range 20 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("h", i), "LEASE", 600_000)
	}
	testutil.Await(t, func() error { return checkWriteFailed(tc, broken) })
	must(t, tc.RepairDisk(broken))
	must(t, tc.Start(broken)) // the node may have exited
	must(t, tc.Ready(broken))
	testutil.Await(t, func() error { return checkCaughtUp(tc, broken, other) })
}

// checkWriteFailed returns nil if node i has logged a failed write or has exited.
func checkWriteFailed(tc *testcluster.Cluster, i int) error {
	if tc.Up(i) && !strings.Contains(tc.Log(i), "failed to append to logs") {
		return fmt.Errorf("node %d has not failed to write", i)
	}
	return nil
}
