package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// members returns the members that a node lists.
func members(t *testing.T, n *testserver.Node) []testserver.Member {
	t.Helper()
	all, err := n.Members()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// raftID returns the ID that a node has in Raft.
func raftID(t *testing.T, n *testserver.Node) string {
	t.Helper()
	for _, m := range members(t, n) {
		if m.Self {
			return m.ID
		}
	}
	t.Fatalf("node %v does not list itself", n)
	return ""
}

func TestClusterWipedNodeReplacesItsOldIdentity(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	lost := cluster.Followers()[0]
	oldID := raftID(t, lost)
	c := cluster.Leader().Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1)
	held := c.Acquire("pool", "HOLDER", "a", "LEASE", 600_000)

	lost.Kill()
	lost.Wipe()
	lost.Start()
	cluster.AwaitMembers(3)

	testutil.Until(t, "a node logs the replacement", func() bool {
		return slices.ContainsFunc(cluster.Nodes, func(n *testserver.Node) bool { return strings.Contains(n.Log(), "node replaced") })
	})

	newID := raftID(t, lost)
	for _, n := range cluster.Nodes {
		var ids []string
		for _, m := range members(t, n) {
			ids = append(ids, m.ID)
		}
		if slices.Contains(ids, oldID) || !slices.Contains(ids, newID) {
			t.Errorf("node %v: got members %v, want %s in place of %s", n, ids, newID, oldID)
		}
	}
	lost.Dial().Want(1, "SEM.CHECK", "pool", "a", held.Token)
	cluster.Followers().Without(lost).Kill() // the new node and the leader must form a quorum
	lost.Dial().Want(1, "SEM.RELEASE", "pool", "a")
}

// The old node leaves the cluster before the new one votes. In between, stopping another node loses the quorum.
func TestClusterNodesAreReplacedWithoutAPause(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	held := cluster.Leader().Dial().Acquire("pool", "CAPACITY", 1, "HOLDER", "a", "LEASE", 600_000)

	for _, n := range cluster.Nodes {
		n.Stop()
		n.Wipe()
		n.Launch()
		testutil.Await(t, n.Readyz)

		votes := func(m testserver.Member) bool { return m.Self && m.Voter }
		if !slices.ContainsFunc(members(t, n), votes) {
			t.Fatalf("node %v passes /readyz before it votes", n)
		}
	}

	cluster.AwaitMembers(3)
	cluster.Leader().Dial().Want(1, "SEM.CHECK", "pool", "a", held.Token)
}

// The first node has no address to ask for its cluster, and its flag allows it to form one alone.
func TestClusterWipedFirstNodeFormsNoSecondCluster(t *testing.T) {
	t.Parallel()
	cluster := testserver.Config{}.NewCluster(t, 0)
	first := cluster.Add("--bootstrap-expect", "1")
	cluster.Add("--join", first.Peer)
	cluster.Add("--join", first.Peer)
	cluster.Start()
	cluster.AwaitMembers(3)
	c := first.Dial()
	c.Want("OK", "SEM.CREATE", "pool", 1)
	c.Acquire("pool", "HOLDER", "a", "LEASE", 600_000)

	first.Kill()
	first.Wipe()
	first.Start()

	if strings.Contains(first.Log(), "cluster formed") {
		t.Fatal("the wiped node has formed a second cluster")
	}
	first.Dial().Want(nil, "SEM.ACQUIRE", "pool", "HOLDER", "b")
	cluster.AwaitMembers(3)
}

// The waiters of the removed node keep their positions if they retry on another node.
func TestClusterRemovedNodeShutsDownGracefully(t *testing.T) {
	t.Parallel()
	for role, pick := range eachRole {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			cluster := testserver.StartCluster(t, 3, "--waiter-grace", "60s")
			removed := pick(cluster)
			remaining := cluster.Without(removed)
			admin, first, second := remaining[0].Dial(), removed.Dial(), remaining[1].Dial()
			admin.Want("OK", "SEM.CREATE", "pool", 0)
			first.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000)
			admin.AwaitQueue("pool", "first")
			second.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "second", "WAIT", 600_000)
			admin.AwaitQueue("pool", "first", "second")

			admin.Want(1, "SEM.NODE", "REMOVE", removed.ID)

			first.WantError("UNCERTAIN") // the node may have missed a grant just before its removal
			first = remaining[1].Dial()
			first.MustSend("SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000)
			removed.AwaitRemoval()
			cluster.AwaitMembers(2)
			admin.AwaitQueue("pool", "first", "second")
			admin.AwaitReconnects("pool")
			admin.Want("[1 1 0]", "SEM.RESIZE", "pool", 1)
			first.Granted()
		})
	}
}

// The member lists must be complete as soon as the last node is ready, without polling.
func TestClusterReadyNodesKnowEachOtherAndTheirLeader(t *testing.T) {
	t.Parallel()
	const size = 5
	cluster := startSteadyCluster(t, size)
	named := map[string]bool{}
	for _, n := range cluster.Nodes {
		all := members(t, n)
		leaders, reached := 0, 0
		for _, m := range all {
			if m.Role == "leader" {
				leaders++
				named[m.ID] = true
			}
			if m.Role != "unknown" && m.Role != "unreachable" && m.Label != "" {
				reached++
			}
		}
		if len(all) != size || leaders != 1 || reached != size {
			t.Errorf("SEM.NODE LIST at node %v: got %+v, want %d reachable members and a leader", n, all, size)
		}
	}
	if len(named) != 1 {
		t.Errorf("the nodes name the leaders %v, want one", named)
	}
}
