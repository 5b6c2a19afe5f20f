package e2e

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClusterRecoverSingleAfterQuorumLoss(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	c := cluster.Nodes[0].Dial()
	c.Want("OK", "SEM.CREATE", "pool", 2)
	held := c.Acquire("pool", "HOLDER", "held", "LEASE", 600_000)
	survivor := cluster.Followers()[0]
	survivor.AwaitCatchUp(cluster.Leader())
	before := survivor.MustRaft().ClusterID
	lost := cluster.Without(survivor)
	lost.Kill()
	logged := regexp.MustCompile(`"recover_single":"(.+?)"`)
	testutil.Until(t, "the survivor logs the lost quorum", func() bool { return logged.MatchString(survivor.Log()) })
	survivor.Stop()

	survivor.Flags = append(survivor.Flags, "--recover-single", logged.FindStringSubmatch(survivor.Log())[1])
	survivor.Start()
	c = survivor.Dial()
	again := c.Acquire("pool", "HOLDER", "held")
	if again.Token != held.Token || !again.Replayed {
		t.Errorf("got %+v, want %+v again", again, held)
	}
	if g := c.Acquire("pool", "HOLDER", "new"); g.Token <= held.Token {
		t.Errorf("got token %d, want more than %d", g.Token, held.Token)
	}
	if now := survivor.MustRaft().ClusterID; now == before {
		t.Errorf("got cluster %s as before, want another", now)
	}

	lost[0].Launch() // a lost node returns with its old data
	testutil.Await(t, func() error {
		if log := lost[0].Log(); len(warnings(log, before)) == 0 {
			return fmt.Errorf("got the log\n%s\nwant a warning about another cluster", log)
		}
		return nil
	})
	lost[0].Kill()
	cluster.AwaitMembers(1)
	for _, n := range lost {
		n.Wipe()
		n.Flags = []string{"--join", survivor.Peer}
		n.Start()
	}
	cluster.AwaitMembers(3)
	lost[0].Dial().Want(1, "SEM.CHECK", "pool", "held", held.Token)
}
