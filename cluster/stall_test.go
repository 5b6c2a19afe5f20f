package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/semaphore"
)

// stallCluster is a cluster on faulty disks, with short limits for a stall.
type stallCluster struct {
	t         *testing.T
	leader    *Node // when the cluster was opened
	followers []*Node
	disks     map[*Node]*faultyDisk
	log       testutil.LogBuffer // the reasons for which nodes have exited
}

func openStallCluster(t *testing.T, size int) *stallCluster {
	t.Helper()
	c := &stallCluster{t: t, disks: map[*Node]*faultyDisk{}}
	nodes := openClusterWith(t, size, func(cfg Config) (*Node, error) {
		disk := &faultyDisk{}
		cfg.wrapLog = func(log raft.LogStore) raft.LogStore { disk.LogStore = log; return disk }
		cfg.ElectionTimeout = time.Second // so that a busy machine causes no elections
		cfg.handOverAfter = 500 * time.Millisecond
		cfg.exitAfter = time.Second
		cfg.Fatal = func(err error) { fmt.Fprintln(&c.log, err) }
		n, err := Open(cfg)
		c.disks[n] = disk
		return n, err
	})
	for _, n := range nodes {
		c.awaitReadiness(n, "<nil>")
	}
	do(t, nodes[0], semaphore.Create{Key: "k", Capacity: 10})
	c.leader, c.followers = roles(t, nodes)
	return c
}

// hang blocks the writes of a node until the test ends, or calls the result.
func (c *stallCluster) hang(n *Node) (resume func()) {
	c.disks[n].gate.Lock()
	resume = sync.OnceFunc(c.disks[n].gate.Unlock)
	c.t.Cleanup(resume)
	return resume
}

func (c *stallCluster) awaitReadiness(n *Node, want string) {
	c.t.Helper()
	testutil.Await(c.t, func() error {
		if got := fmt.Sprint(n.Ready()); !strings.Contains(got, want) {
			return fmt.Errorf("Ready returns %s, want %s", got, want)
		}
		return nil
	})
}

func (c *stallCluster) wantNoExit() {
	c.t.Helper()
	if reasons := c.log.String(); reasons != "" {
		c.t.Errorf("a node has exited: %s", reasons)
	}
}

func TestStalledLeaderHandsOverAndExits(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*Node){
		"background flush":      func(n *Node) { doAsync(n, forHolder("a", 0)) },
		"Raft's main goroutine": func(n *Node) { n.raft.Barrier(0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := openStallCluster(t, 3)
			resume := c.hang(c.leader)
			write(c.leader)

			successor, _ := roles(t, c.followers)
			term := successor.Term()
			acquire(t, successor, forHolder("b", 0))
			testutil.Until(t, "exited", func() bool { return c.log.Count("another node has taken over") == 1 })
			if got := successor.Term(); got != term {
				t.Errorf("term %d, want the successor to keep leading in term %d", got, term)
			}

			resume()
			c.awaitReadiness(c.leader, "<nil>")
			acquire(t, c.leader, forHolder("c", 0))
		})
	}
}

func TestStalledLeaderStaysIfTheOthersLackAQuorum(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	term := c.leader.Term()
	c.hang(c.followers[0])
	acquire(t, c.leader, forHolder("first", 0))
	c.awaitReadiness(c.followers[0], "disk write stalled")

	resumeLeader := c.hang(c.leader)
	doAsync(c.leader, forHolder("a", 0))
	c.awaitReadiness(c.leader, "disk write stalled")
	c.awaitReadiness(c.followers[1], "cannot commit requests")

	resumeLeader()
	c.awaitReadiness(c.followers[1], "<nil>")
	acquire(t, c.followers[1], forHolder("b", 0))
	if got := c.followers[1].Term(); got != term {
		t.Errorf("term %d, want no election since term %d", got, term)
	}
	c.wantNoExit()
}

func TestStalledFollowerForwardsButNeverLeads(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	stalled := c.followers[0]
	c.hang(stalled)
	acquire(t, c.leader, forHolder("a", 0))

	c.awaitReadiness(stalled, "disk write stalled")
	acquire(t, stalled, forHolder("b", 0))
	err := c.leader.Transfer(t.Context(), stalled.id)
	if !strings.Contains(fmt.Sprint(err), "cannot write to its disk") {
		t.Errorf("transfer to the stalled node: got %v, want a rejection", err)
	}
	c.wantNoExit()
}

// Followers with full disks still answer heartbeats, so Raft sees no reason for the leader to step down.
func TestLeaderIsNotReadyWhileNoFollowerStoresEntries(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	for _, n := range c.followers {
		c.disks[n].setFull(true)
	}
	doAsync(c.leader, forHolder("a", 0))
	c.awaitReadiness(c.leader, "cannot commit requests")

	c.disks[c.followers[0]].setFull(false)
	c.awaitReadiness(c.leader, "<nil>")
	c.wantNoExit()
}

func TestFollowerIsNotReadyWhileItsRequestsAreStuck(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	follower := c.followers[0]
	replier := follower.stateMachine.replier
	replier.mu.Lock() // no reply arrives, neither from the leader nor from the log
	resume := sync.OnceFunc(replier.mu.Unlock)
	defer resume()

	doAsync(follower, forHolder("a", 0))
	c.awaitReadiness(follower, "have had no result")
	resume()
	c.awaitReadiness(follower, "<nil>")
}

func TestNodeWithFullDiskStartsElectionsLast(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	normal := c.leader.cfg.ElectionTimeout
	timeout := func() time.Duration { return c.leader.raft.ReloadableConfig().HeartbeatTimeout }

	c.disks[c.leader].setFull(true)
	doAsync(c.leader, forHolder("a", 0))
	testutil.Until(t, "slower than any healthy node", func() bool { return timeout() > 2*normal })
	roles(t, c.followers)

	c.disks[c.leader].setFull(false)
	testutil.Until(t, "back to normal", func() bool { return timeout() == normal })
	c.wantNoExit()
}
