package e2e

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestClusterGrantSurvivesLeaderShutdown(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	leader := cluster.Leader()
	grant := leader.Dial().Acquire("pool", "CAPACITY", 1, "HOLDER", "a", "LEASE", 600_000)

	leader.Stop()

	c := cluster.Leader().Dial()
	c.Want(1, "SEM.CHECK", "pool", "a", grant.Token)
	c.Want(nil, "SEM.ACQUIRE", "pool", "HOLDER", "b") // the only permit is still taken
}
