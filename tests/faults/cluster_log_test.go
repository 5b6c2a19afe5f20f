package faults

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// A partitioned leader appends entries that never commit, and truncates them when it rejoins. The truncation
// must not prevent a restart.
func TestRestartAfterLogTruncation(t *testing.T) {
	cluster := startCluster(t, 3)
	old := cluster.Leader()
	term := old.MustRaft().Term
	c, oldClient := cluster.Without(old)[0].Dial(), old.Dial()
	c.Want("OK", "SEM.CREATE", "lock", 2)

	cluster.Partition(netfault.Rule{Hold: true}, old)
	oldClient.MustSend("SEM.ACQUIRE", "lock", "HOLDER", "uncommitted")
	cluster.LeaderAfter(term)
	g := c.Acquire("lock", "HOLDER", "a", "LEASE", 60_000)
	cluster.Network.Heal()
	old.AwaitRaft("a follower", func(s testserver.RaftStatus) bool { return s.Role == "follower" })
	old.AwaitCatchUp(cluster.Without(old)[0])

	old.Kill()
	old.Start()
	old.Dial().Want(1, "SEM.CHECK", "lock", "a", g.Token)
}

func TestFollowerCatchesUpAfterDiskFailure(t *testing.T) {
	cluster := startCluster(t, 3)
	lead := cluster.Leader()
	broken, other := cluster.Without(lead)[0], cluster.Without(lead)[1]
	c := other.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1000)
	broken.BreakDisk()
	for i := range 20 {
		c.Acquire("pool", "HOLDER", fmt.Sprint("h", i), "LEASE", 600_000)
	}
	testutil.Until(t, "a write has failed", func() bool {
		return !broken.Running() || strings.Contains(broken.Log(), "failed to append to logs")
	})
	broken.RepairDisk()
	broken.Start() // the node may have exited
	broken.AwaitCatchUp(other)
}
