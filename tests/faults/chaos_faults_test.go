package faults

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/testserver"
)

// fault injects a failure, waits, and undoes it. The runner heals the network afterwards. A fault returns its
// description and the nodes that could not reply while it lasted.
type fault func(r *runner) (desc string, down []int)

const (
	// minFault is longer than an election on an idle machine.
	minFault        = 1200 * time.Millisecond
	maxRestartDelay = time.Second
)

// sustainFault sleeps for a random fault duration.
func (r *runner) sustainFault() {
	<-time.After(minFault + r.upTo(r.round.maxFault-minFault))
}

func (r *runner) randomNode() *testserver.Node { return r.nodes[r.random.IntN(r.round.nodes)] }

// leader returns the leader, or a random node if there is none.
func (r *runner) leader() *testserver.Node {
	leader, _ := r.cluster.CurrentLeader()
	if leader == nil {
		return r.randomNode()
	}
	return leader
}

// follower returns a random follower. The cluster must have several nodes.
func (r *runner) follower() *testserver.Node {
	followers := r.cluster.Without(r.leader())
	return followers[r.random.IntN(len(followers))]
}

func killLeader(r *runner) (string, []int)   { return kill(r, r.leader(), "the leader") }
func killFollower(r *runner) (string, []int) { return kill(r, r.follower(), "a follower") }

func kill(r *runner, n *testserver.Node, role string) (string, []int) {
	n.Kill()
	r.sleepUpTo(maxRestartDelay)
	n.Start()
	return fmt.Sprintf("killed node %d (%s)", n.Number, role), []int{n.Number}
}

func killAll(r *runner) (string, []int) {
	r.cluster.Kill()
	r.sleepUpTo(maxRestartDelay)
	r.cluster.Start()

	var all []int
	for _, n := range r.cluster.Nodes {
		all = append(all, n.Number)
	}
	return "killed all nodes", all
}

func pauseLeader(r *runner) (string, []int)   { return pause(r, r.leader(), "the leader") }
func pauseFollower(r *runner) (string, []int) { return pause(r, r.follower(), "a follower") }

func pause(r *runner, n *testserver.Node, role string) (string, []int) {
	n.Pause()
	r.sustainFault()
	n.Resume()
	return fmt.Sprintf("paused node %d (%s)", n.Number, role), []int{n.Number}
}

func restartGracefully(r *runner) (string, []int) {
	n := r.randomNode()
	if n.Running() { // an earlier disk failure may have ended it late
		n.Stop()
	}
	n.Start()
	return fmt.Sprintf("restarted node %d gracefully", n.Number), []int{n.Number}
}

// stopIsolatedFollower shuts a node down that cannot tell the leader about it.
func stopIsolatedFollower(r *runner) (string, []int) {
	n := r.follower()
	r.cluster.Partition(netfault.Rule{Hold: true}, n)
	if n.Running() { // an earlier disk failure may have ended it late
		n.Stop()
	}
	r.cluster.Network.Heal()
	n.Start()
	return fmt.Sprintf("isolated follower %d and restarted it gracefully", n.Number), []int{n.Number}
}

func breakDisk(r *runner) (string, []int) {
	n := r.randomNode()
	n.BreakDisk()
	r.sustainFault()
	n.RepairDisk()
	n.Start() // the node may have exited
	return fmt.Sprintf("broke the disk of node %d", n.Number), []int{n.Number}
}

func hangLeaderDisk(r *runner) (string, []int)   { return hangDisks(r, "the leader", r.leader()) }
func hangFollowerDisk(r *runner) (string, []int) { return hangDisks(r, "a follower", r.follower()) }
func hangAllDisks(r *runner) (string, []int)     { return hangDisks(r, "all", r.cluster.Nodes...) }

// hangDisks reports no node as down, because a node must reply in time even while its disk hangs.
func hangDisks(r *runner, role string, nodes ...*testserver.Node) (string, []int) {
	for _, n := range nodes {
		n.Disk.Hang()
	}
	r.sustainFault()
	for _, n := range nodes {
		n.Disk.Heal()
	}
	return fmt.Sprintf("hung the disks of %v (%s)", nodes, role), nil
}

func slowLeaderDisk(r *runner) (string, []int) {
	n := r.leader()
	n.Disk.Slow(300 * time.Millisecond)
	r.sustainFault()
	n.Disk.Heal()
	return fmt.Sprintf("delayed the fsyncs of leader %d by 300 ms", n.Number), nil
}

func transfer(r *runner) (string, []int) {
	err := transferLeadership(r.cluster)
	return fmt.Sprintf("transferred leadership (error: %v)", err), nil
}

// applyRule sets a rule on links and sustains the fault.
func (r *runner) applyRule(desc string, rule netfault.Rule, links ...netfault.Link) (string, []int) {
	r.cluster.Network.Set(rule, links...)
	r.sustainFault()
	return desc, nil
}

func isolateLeader(r *runner) (string, []int) {
	i := r.leader().Number
	return r.applyRule(fmt.Sprintf("isolated leader %d silently", i), netfault.Rule{Hold: true}, netfault.Partition(r.round.nodes, i)...)
}

func cutLeader(r *runner) (string, []int) {
	i := r.leader().Number
	return r.applyRule(fmt.Sprintf("isolated leader %d with resets", i), netfault.Rule{Cut: true}, netfault.Partition(r.round.nodes, i)...)
}

// leaveLeaderInMinority partitions the cluster so that the leader is in the largest possible minority.
func leaveLeaderInMinority(r *runner) (string, []int) {
	group := []int{r.leader().Number}
	for i := 1; i <= r.round.nodes && len(group) < (r.round.nodes-1)/2; i++ {
		if i != group[0] {
			group = append(group, i)
		}
	}
	return r.applyRule(fmt.Sprintf("partitioned nodes %v (leader first) from the majority", group), netfault.Rule{Hold: true}, netfault.Partition(r.round.nodes, group...)...)
}

func blockLeaderOutbound(r *runner) (string, []int) {
	i := r.leader().Number
	return r.applyRule(fmt.Sprintf("blocked traffic from leader %d", i), netfault.Rule{Hold: true}, netfault.OutOf(r.round.nodes, i)...)
}

func blockLeaderInbound(r *runner) (string, []int) {
	i := r.leader().Number
	return r.applyRule(fmt.Sprintf("blocked traffic to leader %d", i), netfault.Rule{Hold: true}, netfault.Into(r.round.nodes, i)...)
}

func blockFollowerInbound(r *runner) (string, []int) {
	i := r.follower().Number
	return r.applyRule(fmt.Sprintf("blocked traffic to follower %d", i), netfault.Rule{Hold: true}, netfault.Into(r.round.nodes, i)...)
}

func breakOneLink(r *runner) (string, []int) {
	i, j := r.leader().Number, r.follower().Number
	return r.applyRule(fmt.Sprintf("blocked traffic between nodes %d and %d", i, j), netfault.Rule{Hold: true}, netfault.Between([]int{i}, []int{j})...)
}

func delayLinks(r *runner) (string, []int) {
	rule := netfault.Rule{Delay: 10 * time.Millisecond, Jitter: 60 * time.Millisecond}
	return r.applyRule("delayed all links by 10 to 70 ms", rule, netfault.All(r.round.nodes)...)
}

func throttleLinks(r *runner) (string, []int) {
	return r.applyRule("throttled all links to 40 kB/s", netfault.Rule{Rate: 40_000}, netfault.All(r.round.nodes)...)
}
