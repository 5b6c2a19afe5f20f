package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// openCluster opens a cluster on loopback, without discovery.
func openCluster(t *testing.T, count int) []*Node {
	t.Helper()
	return openClusterWith(t, count, Open)
}

func openClusterWith(t *testing.T, count int, open func(Config) (*Node, error)) []*Node {
	t.Helper()
	var nodes []*Node
	var members raft.Configuration
	for range count {
		cfg := testConfig(t.TempDir())
		cfg.PeerListen = "127.0.0.1:0"
		cfg.ElectionTimeout = 200 * time.Millisecond
		n, err := open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
		err = n.store.Identity.Update(func(id *storage.Identity) error { id.Cluster = "the cluster of the test"; return nil })
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
		members.Servers = append(members.Servers, raft.Server{
			ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.network.Address()),
		})
	}
	if err := nodes[0].raft.BootstrapCluster(members).Error(); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		testutil.Until(t, "ready", func() bool { return n.Ready() == nil })
	}
	return nodes
}

// roles returns the leader and the others.
func roles(t *testing.T, nodes []*Node) (leader *Node, followers []*Node) {
	t.Helper()
	testutil.Until(t, "led by one of them", func() bool {
		leader, followers = nil, nil
		for _, n := range nodes {
			if n.proposer.isLeader() {
				leader = n
			} else {
				followers = append(followers, n)
			}
		}
		return leader != nil && len(followers) == len(nodes)-1
	})
	return leader, followers
}

// Not parallel, because of its load; see testCluster.
func TestBackendContractOnFollower(t *testing.T) {
	semtest.Run(t, func(t *testing.T) semaphore.Backend {
		// On a busy machine, a slow leader must not be mistaken for a dead one. During an election, a short wait
		// would end with UNCERTAIN.
		_, followers := roles(t, openClusterWith(t, 3, func(cfg Config) (*Node, error) {
			cfg.Limits = semtest.Limits()
			cfg.ElectionTimeout = 2 * time.Second
			return Open(cfg)
		}))
		return followers[0]
	})
}

// enqueue queues a waiter for "k".
func enqueue(t *testing.T, n *Node, holder string) *semaphore.Waiting {
	t.Helper()
	w, ok := do(t, n, forHolder(holder, time.Minute)).(*semaphore.Waiting)
	if !ok {
		t.Fatalf("%s is not queued", holder)
	}
	return w
}

func inspect(t *testing.T, n *Node) *semaphore.Info {
	t.Helper()
	return do(t, n, semaphore.Inspect{Key: "k"}).(*semaphore.Info)
}

// exhaust creates "k" and grants its only permit to "a".
func exhaust(t *testing.T, n *Node) {
	t.Helper()
	do(t, n, semaphore.Create{Key: "k", Capacity: 1})
	if _, ok := do(t, n, forHolder("a", 0)).(*semaphore.Grant); !ok {
		t.Fatal("a is not granted")
	}
}

func granted(t *testing.T, w *semaphore.Waiting) *semaphore.Grant {
	t.Helper()
	select {
	case reply := <-semtest.Done(w):
		g, ok := reply.Value.(*semaphore.Grant)
		if !ok {
			t.Fatalf("got %+v, want a grant", reply)
		}
		return g
	case <-time.After(testTimeout):
		t.Fatal("no answer")
		return nil
	}
}

func TestWaitersStayWhenLeadershipMoves(t *testing.T) {
	t.Parallel()
	nodes := openCluster(t, 3)
	leader, followers := roles(t, nodes)
	exhaust(t, leader)
	waiting := []*semaphore.Waiting{enqueue(t, leader, "first"), enqueue(t, followers[0], "second"), enqueue(t, followers[1], "third")}
	former := leader
	testutil.Until(t, "another leads", func() bool {
		if leader, _ = roles(t, nodes); leader == former {
			_ = leader.raft.LeadershipTransfer().Error() // a slow machine may have no time for it
		}
		return leader != former
	})
	holder := "a"
	for _, w := range waiting {
		if got := do(t, leader, semaphore.Release{Key: "k", Holder: holder}); got != semaphore.Number(1) {
			t.Fatalf("got %v for the release of %s, want 1", got, holder)
		}
		holder = granted(t, w).Holder
	}
	if holder != "third" {
		t.Errorf("granted to %s last, want third", holder)
	}
}

// The node is still running. Only its stream was broken for too long.
func TestWaitersOfANodeThatIsWronglyDeclaredLostNoticeNothing(t *testing.T) {
	t.Parallel()
	nodes := openCluster(t, 3)
	leader, followers := roles(t, nodes)
	exhaust(t, leader)
	made := forHolder("made", time.Minute)
	made.GeneratedHolder = true
	named := enqueue(t, followers[0], "named")
	unnamed := do(t, followers[0], made).(*semaphore.Waiting)
	declareLost(t, leader, followers[0])
	testutil.Until(t, "resumed", func() bool {
		info := inspect(t, leader)
		return info.Waiters == 2 && info.LostNodeWaiters == 0
	})
	do(t, leader, semaphore.Release{Key: "k", Holder: "a"})
	granted(t, named)
	do(t, leader, semaphore.Release{Key: "k", Holder: "named"})
	granted(t, unnamed)
}

// declareLost lets the leader declare a follower lost.
func declareLost(t *testing.T, leader, follower *Node) {
	t.Helper()
	entry := fsm.NewEntry(fsm.NewestVersion, leader.raft.CurrentTerm())
	entry.Disconnect(follower.proposer.process, time.Minute)
	if err := leader.raft.Apply(entry.Seal(0, 0), 0).Error(); err != nil {
		t.Fatal(err)
	}
}
