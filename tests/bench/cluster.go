package main

import (
	"strings"
	"time"

	"github.com/semserver/semserver/tests/internal/testserver"
)

// cluster is a local semserver cluster.
type cluster struct {
	*testserver.Cluster
	b *bench
}

func (b *bench) startCluster(size int) *cluster {
	return &cluster{Cluster: testserver.Config{Binary: b.binary}.StartCluster(b.t, size), b: b}
}

// placement selects the nodes that clients connect to.
type placement string

const (
	atLeader   placement = "leader"
	atFollower placement = "follower"
	atAll      placement = "all nodes"
)

// endpoint presents one or more nodes as a server.
type endpoint struct {
	addrs string
	node  *testserver.Node
}

func (e endpoint) address() string { return e.addrs }
func (e endpoint) pid() int        { return e.node.Pid() }
func (e endpoint) flags() []string { return nil }

// at resolves a placement using the current leader.
func (c *cluster) at(p placement) server {
	leader := c.Leader()
	switch p {
	case atLeader:
		return endpoint{leader.Addr, leader}
	case atFollower:
		follower := c.follower(leader)
		return endpoint{follower.Addr, follower}
	default:
		return endpoint{strings.Join(c.Addrs(), ","), leader}
	}
}

// follower returns a node other than the leader.
func (c *cluster) follower(leader *testserver.Node) *testserver.Node { return c.Without(leader)[0] }

// cpuTimes returns the CPU time of the leader and the mean CPU time of the followers.
func (c *cluster) cpuTimes(leader *testserver.Node) (leaderCPU, followerCPU time.Duration, err error) {
	for _, n := range c.Nodes {
		used, err := cpuTime(n.Pid())
		if err != nil {
			return 0, 0, err
		}
		if n == leader {
			leaderCPU = used
		} else {
			followerCPU += used / time.Duration(len(c.Nodes)-1)
		}
	}
	return leaderCPU, followerCPU, nil
}
