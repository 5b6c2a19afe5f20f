package testserver

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
)

const (
	// settleTimeout limits the wait for an election or a change of membership.
	settleTimeout = 60 * time.Second
	// pollInterval is longer than testutil.Await's, because each poll connects to every node.
	pollInterval = 20 * time.Millisecond
)

// Nodes is a group of servers.
type Nodes []*Node

// Start starts the nodes that are not running, and waits until all are ready.
func (nodes Nodes) Start() {
	// No node of a cluster gets ready before a quorum runs.
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
}

// Kill kills all the nodes.
func (nodes Nodes) Kill() {
	for _, n := range nodes {
		n.Kill()
	}
}

// Addrs returns the addresses for Redis clients.
func (nodes Nodes) Addrs() []string {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr)
	}
	return addrs
}

// Running returns the nodes that are running.
func (nodes Nodes) Running() Nodes {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !n.Running() })
}

// Without returns all nodes but one.
func (nodes Nodes) Without(excluded *Node) Nodes {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return n == excluded })
}

// Cluster is a Raft cluster.
type Cluster struct {
	// Nodes includes those that are down.
	Nodes

	// Network carries the traffic between the nodes. It is nil without Config.NetworkFaults.
	Network *netfault.Network

	t   testing.TB
	cfg Config
}

// Peers returns the peer addresses of all nodes, as a value for --join.
func (c *Cluster) Peers() string {
	var peers []string
	for _, n := range c.Nodes {
		peers = append(peers, n.Peer)
	}
	return strings.Join(peers, ",")
}

// Partition applies a rule to the links between a group of nodes and the others. Network.Heal ends it.
func (c *Cluster) Partition(rule netfault.Rule, group ...*Node) {
	var numbers []int
	for _, n := range group {
		numbers = append(numbers, n.Number)
	}
	c.Network.Set(rule, netfault.Partition(len(c.Nodes), numbers...)...)
}

// Leader waits until there is a leader, and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	return c.LeaderAfter(0)
}

// LeaderAfter waits until there is a leader in a later term, and returns it.
func (c *Cluster) LeaderAfter(term int64) *Node {
	c.t.Helper()
	var leader *Node
	c.await(func() error {
		var leaderTerm int64
		leader, leaderTerm = c.CurrentLeader()
		if leaderTerm <= term {
			return fmt.Errorf("no leader after term %d", term)
		}
		return nil
	})
	return leader
}

// CurrentLeader returns the leader and its term without waiting, or nil and 0. During a partition, two nodes can claim
// to lead. The one with the later term does.
func (c *Cluster) CurrentLeader() (leader *Node, term int64) {
	for _, n := range c.Running() {
		if n.state == paused {
			continue
		}
		status, err := n.Raft()
		if err == nil && status.Role == "leader" && status.Term > term {
			leader = n
			term = status.Term
		}
	}
	return leader, term
}

// Followers waits until there is a leader, and returns the other nodes that are running.
func (c *Cluster) Followers() Nodes {
	c.t.Helper()
	leader := c.Leader()
	return c.Running().Without(leader)
}

// AwaitMembers waits until every running node lists this many members. All must be reachable voters, and one must lead.
func (c *Cluster) AwaitMembers(want int) {
	c.t.Helper()
	c.await(func() error {
		for _, n := range c.Running() {
			members, err := n.Members()
			if err != nil {
				return err
			}
			if len(members) != want || !healthy(members) {
				return fmt.Errorf("node %v lists %+v, want %d reachable voters with one leader", n, members, want)
			}
		}
		return nil
	})
}

func healthy(members []Member) bool {
	leaders := 0
	for _, m := range members {
		if m.Role == "unreachable" || !m.Voter || m.Label == "" {
			return false
		}
		if m.Role == "leader" {
			leaders++
		}
	}
	return leaders == 1
}

// await polls until check returns nil.
func (c *Cluster) await(check func() error) {
	c.t.Helper()
	deadline := time.Now().Add(settleTimeout)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("after %v: %v", settleTimeout, err)
		}
		time.Sleep(pollInterval)
	}
}
