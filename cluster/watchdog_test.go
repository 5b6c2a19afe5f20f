package cluster

import (
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

var maxGrantGap = flag.Duration("max-grant-gap", 0, "fail if grants resume later than this after a stuck transfer; 0 sets no limit")

// stallCluster is a cluster on faulty disks, with short limits for a stall.
type stallCluster struct {
	t         *testing.T
	leader    *Node // when the cluster was opened
	followers []*Node
	disks     map[*Node]*faultyDisk
	log       testutil.LogBuffer // the reasons for which nodes have exited
}

func openStallCluster(t *testing.T, size int, configure ...func(*Config)) *stallCluster {
	t.Helper()
	c := &stallCluster{t: t, disks: map[*Node]*faultyDisk{}}
	nodes := openClusterWith(t, size, func(cfg Config) (*Node, error) {
		disk := &faultyDisk{}
		cfg.wrapLog = func(log raft.LogStore) raft.LogStore { disk.LogStore = log; return disk }
		cfg.ElectionTimeout = time.Second // so that a busy machine causes no elections
		cfg.handOverAfter = 500 * time.Millisecond
		cfg.exitAfter = time.Second
		cfg.Fatal = func(err error) { fmt.Fprintln(&c.log, err) }
		for _, f := range configure {
			f(&cfg)
		}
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

// letWatchdogsAsk gives each watchdog the time to ask the other nodes twice.
func (c *stallCluster) letWatchdogsAsk() {
	<-time.After(2 * (c.leader.cfg.ElectionTimeout + 2*watchdogPoll))
}

func (c *stallCluster) wantNoExit() {
	c.t.Helper()
	if reasons := c.log.String(); reasons != "" {
		c.t.Errorf("a node has exited: %s", reasons)
	}
}

func TestStalledLeaderHandsOverAndExits(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(*stallCluster) (resume func()){
		"background fsync": func(c *stallCluster) func() {
			resume := c.hang(c.leader)
			doAsync(c.leader, forHolder("a", 0))
			return resume
		},
		"Raft's main goroutine": func(c *stallCluster) func() {
			resume := c.hang(c.leader)
			c.leader.raft.Barrier(0)
			return resume
		},
		"state machine": func(c *stallCluster) func() {
			c.leader.stateMachine.mu.Lock()
			resume := sync.OnceFunc(c.leader.stateMachine.mu.Unlock)
			c.t.Cleanup(resume)
			doAsync(c.leader, forHolder("a", 0))
			return resume
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := openStallCluster(t, 3)
			resume := stall(c)

			successor, _ := roles(t, c.followers)
			term := successor.raft.CurrentTerm()
			acquire(t, successor, forHolder("b", 0))
			testutil.Until(t, "exited", func() bool { return c.log.Count("another node has taken over") == 1 })
			if got := successor.raft.CurrentTerm(); got != term {
				t.Errorf("term %d, want the successor to keep leading in term %d", got, term)
			}

			resume()
			c.awaitReadiness(c.leader, "<nil>")
			acquire(t, c.leader, forHolder("c", 0))
		})
	}
}

// jamTransfer leaves a node as hashicorp/raft#696 does: Raft believes for good that a leadership transfer is in progress.
// Package membership avoids the sequence that causes this, so the test sets Raft's flag directly.
func jamTransfer(n *Node) (end func()) {
	atomic.StoreInt32(transferFlag(n.raft), 1)
	return func() { atomic.StoreInt32(transferFlag(n.raft), 0) }
}

// make chaos repeats this test, and limits the time without grants.
func TestLeaderWithStuckTransferHandsOverAndExits(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3, func(cfg *Config) {
		cfg.ElectionTimeout = DefaultConfig().ElectionTimeout
		cfg.handOverAfter = 0 // the default
		cfg.Hold = testTimeout
	})
	stuck := c.followers[0]
	jamTransfer(stuck)

	start := time.Now()
	testutil.Until(t, "led by the stuck node", func() bool {
		err := c.leader.Transfer(t.Context(), stuck.id) // on a slow machine, another node can win
		return err == nil || stuck.commitsStalled.Load()
	})
	acquire(t, c.followers[1], forHolder("a", 0))
	gap := time.Since(start)
	t.Logf("grants resumed after %v", gap.Round(time.Millisecond))
	if *maxGrantGap > 0 && gap > *maxGrantGap {
		t.Errorf("want at most %v", *maxGrantGap)
	}

	// The node works as a follower, but that is no recovery.
	acquire(t, stuck, forHolder("b", 0))
	testutil.Until(t, "exited", func() bool {
		return c.log.Count("a leadership transfer blocks all writes, and another node has taken over") == 1
	})
}

// The stuck node and the new leader commit together, so the third node always lacks the latest entries.
func TestStuckLeaderExitsUnderLoad(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	jamTransfer(c.leader)
	doAsync(c.leader, forHolder("a", 0))
	successor, others := roles(t, c.followers)
	c.disks[others[0]].setDelay(100 * time.Millisecond)

	testutil.Until(t, "exited", func() bool {
		successor.Do([]semaphore.Request{forHolder("b", 0)})
		return c.log.Count("another node has taken over") > 0
	})
}

func TestStuckLeaderHandsOverButStaysIfTheQuorumNeedsIt(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 2, func(cfg *Config) {
		cfg.exitAfter = time.Nanosecond
		cfg.Hold = testTimeout
	})
	jamTransfer(c.leader)

	acquire(t, c.leader, forHolder("a", 0))
	c.letWatchdogsAsk()
	c.wantNoExit()
}

func TestLeaderThatRecoversStays(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(*stallCluster) (resume func()){
		"disk": func(c *stallCluster) func() { return c.hang(c.leader) },
		// If the target of a transfer freezes, Raft rejects writes until the transport gives up.
		"slow transfer": func(c *stallCluster) func() { return jamTransfer(c.leader) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testutil.LogBuffer
			c := openStallCluster(t, 3, func(cfg *Config) {
				cfg.exitAfter = time.Hour
				cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			})
			resume := stall(c)
			doAsync(c.leader, forHolder("a", 0))
			successor, _ := roles(t, c.followers)

			resume()
			testutil.Until(t, "recovered", func() bool { return log.Count("recovered from the stall") > 0 })
			testutil.Await(t, func() error { return successor.Transfer(t.Context(), c.leader.id) })
			acquire(t, c.leader, forHolder("b", 0))
		})
	}
}

func TestIdleLeaderDoesNotStall(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 1)
	w := &watchdog{node: c.leader}
	testutil.Until(t, "idle", func() bool { return !w.hasWork() && c.leader.store.Stall() == 0 })
	for range 100 {
		w.measure()
	}
	if w.stalledFor != 0 {
		t.Errorf("stalled for %v, want 0", w.stalledFor)
	}
}

// To the watchdog, a process that was frozen looks as if a long time had passed between two polls.
func TestFreezeCountsAsOnePoll(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 1)
	w := &watchdog{node: c.leader}
	c.hang(c.leader)
	doAsync(c.leader, forHolder("a", 0))
	testutil.Until(t, "writing for a long time", func() bool { return c.leader.store.Stall() > c.leader.cfg.handOverAfter })

	w.measure()
	if w.stalledFor != watchdogPoll {
		t.Errorf("stalled for %v, want %v", w.stalledFor, watchdogPoll)
	}
}

func TestStalledLeaderStaysIfTheOthersLackAQuorum(t *testing.T) {
	t.Parallel()
	c := openStallCluster(t, 3)
	term := c.leader.raft.CurrentTerm()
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
	if got := c.followers[1].raft.CurrentTerm(); got != term {
		t.Errorf("term %d, want no election since term %d", got, term)
	}
	c.wantNoExit()
}

// If all nodes are overloaded, the next leader would be just as slow.
func TestSlowLeaderHasNoSuccessorThatIsSlowToo(t *testing.T) {
	t.Parallel()
	const stall = time.Second
	c := openStallCluster(t, 3, func(cfg *Config) { cfg.handOverAfter = time.Hour })
	before := c.leader.raft.LastIndex()
	for n := range c.disks {
		testutil.Until(t, "up to date", func() bool { return n.raft.AppliedIndex() >= before })
		n.stateMachine.mu.Lock()
		defer n.stateMachine.mu.Unlock()
	}

	doAsync(c.leader, forHolder("a", 0))
	for n := range c.disks {
		testutil.Until(t, "applying", func() bool { return n.raft.AppliedIndex() > before })
	}
	testutil.Until(t, "without a successor", func() bool {
		_, err := c.leader.membership.Successor(t.Context(), stall)
		return err != nil
	})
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
	c.awaitReadiness(c.leader, "cannot commit requests; check the network")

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
