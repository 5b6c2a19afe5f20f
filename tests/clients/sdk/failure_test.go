//go:build sdk

package sdk

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// surviveRestart checks that a holder and a waiter carry on after their servers were down.
func (f *fixture) surviveRestart(stop func()) {
	c := f.client()
	holder := c.hold("s", "capacity=1", "lease=18000")
	waiter := f.enqueue(c, "s", "failopen=1")

	stop()
	f.nodes.Start()
	f.awaitRenewal("s")

	holder.finish()
	waiter.wantPermit().finish()
	f.wantInfo("s", "expirations", 0)
}

func TestServerRestart(t *testing.T) {
	run(t, allHealthyModes, func(f *fixture) {
		f.surviveRestart(f.nodes[0].Stop)
	})
}

func TestAllServersKilled(t *testing.T) {
	run(t, allHealthyModes, func(f *fixture) { f.surviveRestart(f.nodes.Kill) })
}

// The longer grace keeps these tests about order, and not about the speed of the machine.
var nodeFaults = setup{modes: "three balancer", flags: []string{"--waiter-grace", "10s"}}

// surviveNodeFault checks that a holder keeps its permit, and waiters keep their positions, when their node fails for good.
func (f *fixture) surviveNodeFault(leader string, fault func()) {
	f.setLeader(leader)
	c := f.client()
	holder := c.hold("s", "capacity=1", "lease=15000")
	waiters := f.enqueueMany(c, 5, "s", "failopen=1")
	waiters = append(waiters, f.enqueue(f.client("addrs="+f.lastNodeAddr()), "s"))
	queue := f.queue("s")

	fault()
	waiters = append(waiters, c.start("s"))
	f.awaitRenewal("s")
	term := f.nodes[2].MustRaft().Term
	f.await("s", "waiters", int64(len(waiters)))

	holder.finish()
	f.finishAll(waiters)
	f.wantInfo("s", "expirations", 0)

	// A stall of either remaining node is an outage. All clients then reconnect, and the first ones back are served.
	if f.nodes[2].MustRaft().Term != term {
		f.Skip("an election has interrupted the grants, so their order is open")
	}
	f.wantOrder(grantOrder(waiters)[:len(queue)], queue)
}

func TestFollowerKilled(t *testing.T) {
	run(t, nodeFaults, func(f *fixture) { f.surviveNodeFault(f.nodes[2].ID, f.kill) })
}

func TestLeaderKilled(t *testing.T) {
	run(t, nodeFaults, func(f *fixture) { f.surviveNodeFault(f.nodes[0].ID, f.kill) })
}

func TestFollowerFrozen(t *testing.T) {
	run(t, nodeFaults, func(f *fixture) { f.surviveNodeFault(f.nodes[2].ID, f.freeze) })
}

func TestLeaderFrozen(t *testing.T) {
	run(t, nodeFaults, func(f *fixture) { f.surviveNodeFault(f.nodes[0].ID, f.freeze) })
}

func TestFollowerCutOff(t *testing.T) {
	s := nodeFaults
	s.partitions = true
	run(t, s, func(f *fixture) { f.surviveNodeFault(f.nodes[2].ID, f.cutOff) })
}

func TestLeaderCutOff(t *testing.T) {
	s := nodeFaults
	s.partitions = true
	run(t, s, func(f *fixture) { f.surviveNodeFault(f.nodes[0].ID, f.cutOff) })
}

// wantPromptGrant checks that a waiter gets a permit within 5 seconds after its node has failed. It sends nothing
// meanwhile, so only the health check can notice the fault.
func (f *fixture) wantPromptGrant(fault func()) {
	f.setLeader(f.nodes[2].ID)
	f.setCapacity("s", 1)
	f.acquire("s", "outside")
	c := f.client()
	waiter := f.enqueue(c, "s")

	start := time.Now()
	fault()
	f.do("SEM.RELEASE", "s", "outside")
	if took := waiter.wantPermit().enteredAt.Sub(start); took > 5*time.Second {
		f.Errorf("the grant came after %v, want it within 5s", took)
	}

	waiter.finish()
	c.hold("s", "wait=0").finish()
}

func TestPromptGrantAfterFreeze(t *testing.T) {
	runAlone(t, setup{modes: "balancer"}, func(f *fixture) { f.wantPromptGrant(f.freeze) })
}

func TestPromptGrantAfterKill(t *testing.T) {
	runAlone(t, setup{modes: "balancer"}, func(f *fixture) { f.wantPromptGrant(f.kill) })
}

func TestPromptGrantAfterNodeLeavesBalancer(t *testing.T) {
	runAlone(t, setup{modes: "balancer", partitions: true}, func(f *fixture) {
		f.wantPromptGrant(func() {
			f.cutOff()
			f.balancer.SetTargets(f.nodes[1:].Addrs()...)
		})
	})
}

func TestRenewalSkipsSilentServers(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		first := f.proxy()
		second := f.proxy()
		holder := f.client("addrs="+first.Addr+","+second.Addr+","+f.addrs[0]).hold("s", "capacity=1", "lease=12000")
		first.Silence()
		second.Silence()
		f.awaitRenewal("s")
		holder.finish()
	})
}

// loseGrant returns a task whose grant was dropped by the proxy. A second permit is free.
func (f *fixture) loseGrant(network *proxy.Proxy) *task {
	f.setCapacity("s", 0)
	waiter := f.enqueue(f.client("addrs="+network.Addr+","+f.addrs[0]), "s")
	network.DropReplies()
	f.setCapacity("s", 2)
	f.await("s", "grants_waited", 1)
	return waiter
}

func TestLostReplyTakesNothingTwice(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		network := f.proxy()
		waiter := f.loseGrant(network)
		network.Shut()
		waiter.wantPermit()
		f.onlyHolder("s")
		waiter.finish()
	})
}

func TestCancelAfterLostReply(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		f.loseGrant(f.proxy()).send("cancel").want("Canceled")
	})
}

func TestCancelWhileRequestIsOnItsWay(t *testing.T) {
	runAlone(t, commonHealthyModes, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.hold("s", "capacity=1").finish()

		network.Hold("SEM.ACQUIRE")
		waiter := c.start("s")
		testutil.Until(f, "the proxy holds the request", func() bool { return network.Held() > 0 })
		waiter.send("cancel")
		time.Sleep(300 * time.Millisecond) // lets the library start its cleanup before the grant exists
		network.Restore()

		waiter.want("Canceled")
		f.await("s", "grants_immediate", 2)
	})
}
