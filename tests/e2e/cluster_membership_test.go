package e2e

import (
	"fmt"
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

// member returns what a node lists about another one, or the zero value.
func member(t *testing.T, asked, about *testserver.Node) testserver.Member {
	t.Helper()
	for _, m := range members(t, asked) {
		if m.Label == about.ID {
			return m
		}
	}
	return testserver.Member{}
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

func TestClusterRemovedNodeCannotRestart(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	dead := cluster.Followers()[0]
	dead.Kill()
	c := cluster.Followers()[0].Dial()
	c.Want(1, "SEM.NODE", "REMOVE", dead.ID)
	cluster.AwaitMembers(2)
	c.Want(0, "SEM.NODE", "REMOVE", dead.ID)

	dead.Launch()
	dead.AwaitRemoval()
	c.Want("OK", "SEM.CREATE", "pool", 1)

	dead.Wipe()
	dead.Start()
	cluster.AwaitMembers(3)
}

// The waiters of the removed node keep their positions if they retry on another node.
func TestClusterRemovedNodeShutsDownGracefully(t *testing.T) {
	for name, which := range map[string]func(cluster *testserver.Cluster) *testserver.Node{
		"leader":   func(cluster *testserver.Cluster) *testserver.Node { return cluster.Leader() },
		"follower": func(cluster *testserver.Cluster) *testserver.Node { return cluster.Followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testserver.StartCluster(t, 3, "--waiter-grace", "60s")
			removed := which(cluster)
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

// A promotion would raise the quorum without adding a vote.
func TestClusterDeadNonVoterIsNotPromoted(t *testing.T) {
	t.Parallel()
	cluster := testserver.StartCluster(t, 3)
	leader := cluster.Leader()
	cluster.Followers()[0].Kill() // one more dead voter would break the quorum
	added := cluster.Add("--join", cluster.Peers())
	added.Launch()
	testutil.Until(t, "the new node is a non-voter", func() bool {
		m := member(t, leader, added)
		return m.ID != "" && !m.Voter
	})

	added.Kill()

	testutil.Until(t, "the new node is unreachable", func() bool { return member(t, leader, added).Role == "unreachable" })
	if m := member(t, leader, added); m.ID == "" || m.Voter {
		t.Errorf("got %+v, want a non-voter", m)
	}
	leader.Dial().Want("OK", "SEM.CREATE", "pool", 1)
	leader.Dial().Want(1, "SEM.NODE", "REMOVE", added.ID)
}

// The member lists must be complete as soon as the last node is ready, without polling.
func TestClusterReadyNodesKnowEachOtherAndTheirLeader(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			cluster := testserver.StartCluster(t, size, "--cluster-commands", "yes")
			named := map[string]bool{}
			for _, n := range cluster.Nodes {
				all := members(t, n)
				leaders, reached := 0, 0
				for _, m := range all {
					if m.Role == "leader" {
						leaders++
					}
					if m.Role != "unknown" && m.Role != "unreachable" && m.ClientAddr != "" && m.Label != "" {
						reached++
					}
				}
				if len(all) != size || leaders != 1 || reached != size {
					t.Errorf("SEM.NODE LIST at node %v: got %+v, want %d reachable members and a leader", n, all, size)
				}
				leader, err := slotsLeader(n)
				if err != nil {
					t.Error(err)
				}
				named[leader] = true
			}
			if len(named) != 1 {
				t.Errorf("CLUSTER SLOTS names the leaders %v, want one", named)
			}
		})
	}
}
