package chaos

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/tests/internal/netfault"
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

func (r *runner) randomNode() int { return 1 + r.random.IntN(r.cluster.Size()) }

// leader returns the leader, or a random node if there is none.
func (r *runner) leader() int {
	leader, _ := r.cluster.Leader()
	if leader == 0 {
		return r.randomNode()
	}
	return leader
}

// follower returns a random follower.
func (r *runner) follower() int {
	leader := r.leader()
	return 1 + (leader+r.random.IntN(max(1, r.cluster.Size()-1)))%r.cluster.Size()
}

func killLeader(r *runner) (string, []int)   { return kill(r, r.leader(), "the leader") }
func killFollower(r *runner) (string, []int) { return kill(r, r.follower(), "a follower") }

func kill(r *runner, i int, role string) (string, []int) {
	r.cluster.Kill(i)
	r.sleepUpTo(maxRestartDelay)
	r.start(i)
	return fmt.Sprintf("killed node %d (%s)", i, role), []int{i}
}

func (r *runner) start(i int) {
	if err := r.cluster.Start(i); err != nil {
		r.Error(err)
		return
	}
	r.awaitReady(i)
}

// awaitReady waits until node i accepts connections.
func (r *runner) awaitReady(i int) {
	if err := r.cluster.Ready(i); err != nil {
		r.Error(err)
	}
}

func killAll(r *runner) (string, []int) {
	var all []int
	for i := 1; i <= r.cluster.Size(); i++ {
		r.cluster.Kill(i)
		all = append(all, i)
	}
	r.sleepUpTo(maxRestartDelay)
	for _, i := range all {
		if err := r.cluster.Start(i); err != nil {
			r.Error(err)
		}
	}
	for _, i := range all {
		r.awaitReady(i)
	}
	return "killed all nodes", all
}

func pauseLeader(r *runner) (string, []int)   { return pause(r, r.leader(), "the leader") }
func pauseFollower(r *runner) (string, []int) { return pause(r, r.follower(), "a follower") }

func pause(r *runner, i int, role string) (string, []int) {
	r.cluster.Pause(i)
	r.sustainFault()
	r.cluster.Resume(i)
	return fmt.Sprintf("paused node %d (%s)", i, role), []int{i}
}

func restartGracefully(r *runner) (string, []int) {
	i := r.randomNode()
	if err := r.cluster.Stop(i); err != nil {
		r.Errorf("stop node %d: %v", i, err)
	}
	r.start(i)
	return fmt.Sprintf("restarted node %d gracefully", i), []int{i}
}

func breakDisk(r *runner) (string, []int) {
	i := r.randomNode()
	if err := r.cluster.BreakDisk(i); err != nil {
		r.Error(err)
	}
	r.sustainFault()
	if err := r.cluster.RepairDisk(i); err != nil {
		r.Error(err)
	}
	r.start(i) // the node may have exited
	return fmt.Sprintf("broke the disk of node %d", i), []int{i}
}

func transfer(r *runner) (string, []int) {
	err := r.cluster.Transfer()
	return fmt.Sprintf("transferred leadership (error: %v)", err), nil
}

// applyRule sets a rule on links and sustains the fault.
func (r *runner) applyRule(desc string, rule netfault.Rule, links ...netfault.Link) (string, []int) {
	r.cluster.Net.Set(rule, links...)
	r.sustainFault()
	return desc, nil
}

func isolateLeader(r *runner) (string, []int) {
	i := r.leader()
	return r.applyRule(fmt.Sprintf("isolated leader %d silently", i), netfault.Rule{Hold: true}, netfault.Partition(r.cluster.Size(), i)...)
}

func cutLeader(r *runner) (string, []int) {
	i := r.leader()
	return r.applyRule(fmt.Sprintf("isolated leader %d with resets", i), netfault.Rule{Cut: true}, netfault.Partition(r.cluster.Size(), i)...)
}

// leaveLeaderInMinority partitions the cluster so that the leader is in the largest possible minority.
func leaveLeaderInMinority(r *runner) (string, []int) {
	group := []int{r.leader()}
	for i := 1; i <= r.cluster.Size() && len(group) < (r.cluster.Size()-1)/2; i++ {
		if i != group[0] {
			group = append(group, i)
		}
	}
	return r.applyRule(fmt.Sprintf("partitioned nodes %v (leader first) from the majority", group), netfault.Rule{Hold: true}, netfault.Partition(r.cluster.Size(), group...)...)
}

func blockLeaderOutbound(r *runner) (string, []int) {
	i := r.leader()
	return r.applyRule(fmt.Sprintf("blocked traffic from leader %d", i), netfault.Rule{Hold: true}, netfault.OutOf(r.cluster.Size(), i)...)
}

func blockLeaderInbound(r *runner) (string, []int) {
	i := r.leader()
	return r.applyRule(fmt.Sprintf("blocked traffic to leader %d", i), netfault.Rule{Hold: true}, netfault.Into(r.cluster.Size(), i)...)
}

func blockFollowerInbound(r *runner) (string, []int) {
	i := r.follower()
	return r.applyRule(fmt.Sprintf("blocked traffic to follower %d", i), netfault.Rule{Hold: true}, netfault.Into(r.cluster.Size(), i)...)
}

func breakOneLink(r *runner) (string, []int) {
	i, j := r.leader(), r.follower()
	return r.applyRule(fmt.Sprintf("blocked traffic between nodes %d and %d", i, j), netfault.Rule{Hold: true}, netfault.Between([]int{i}, []int{j})...)
}

func delayLinks(r *runner) (string, []int) {
	rule := netfault.Rule{Delay: 10 * time.Millisecond, Jitter: 60 * time.Millisecond}
	return r.applyRule("delayed all links by 10 to 70 ms", rule, netfault.All(r.cluster.Size())...)
}

func throttleLinks(r *runner) (string, []int) {
	return r.applyRule("throttled all links to 40 kB/s", netfault.Rule{Rate: 40_000}, netfault.All(r.cluster.Size())...)
}
