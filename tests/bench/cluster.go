package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// cluster is a local semserver cluster.
type cluster struct {
	nodes []*node.Node
	peers []string
	data  []string
	b     *bench
}

func (b *bench) startCluster(count int) (*cluster, error) {
	c := &cluster{b: b, nodes: make([]*node.Node, count)}
	for range count {
		addr, err := node.FreeAddr()
		if err != nil {
			return nil, err
		}
		data, err := os.MkdirTemp(b.dir, "data-")
		if err != nil {
			return nil, fmt.Errorf("create data directory: %w", err)
		}
		c.peers, c.data = append(c.peers, addr), append(c.data, data)
	}
	var starting sync.WaitGroup
	errs := make([]error, count)
	for i := range count {
		starting.Go(func() { errs[i] = c.start(i) })
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// start starts or restarts node i.
func (c *cluster) start(i int) error {
	n, err := node.Start(c.b.binary, "127.0.0.1:0", c.data[i], "--peer-listen", c.peers[i],
		"--bootstrap-expect", fmt.Sprint(len(c.nodes)), "--join", strings.Join(c.peers, ","))
	c.nodes[i] = n
	return err
}

func (c *cluster) stop() {
	for _, n := range c.nodes {
		if n != nil {
			n.Kill()
		}
	}
}

// leader waits for a leader and returns its index.
func (c *cluster) leader() (int, error) {
	for deadline := time.Now().Add(resptest.Timeout); time.Now().Before(deadline); {
		for i, n := range c.nodes {
			if isLeader(n.Addr) {
				return i, nil
			}
		}
	}
	return 0, errors.New("no leader")
}

// isLeader reports whether the node at addr is reachable and is the leader.
func isLeader(addr string) bool {
	conn, err := resptest.Dial(addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	reply, err := conn.Do("INFO", "raft")
	return err == nil && strings.Contains(fmt.Sprint(reply), "raft_role:leader")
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
	node  *node.Node
}

func (e endpoint) address() string { return e.addrs }
func (e endpoint) pid() int        { return e.node.Process.Pid }
func (e endpoint) flags() []string { return nil }
func (e endpoint) stop()           {}

// at resolves a placement using the current leader.
func (c *cluster) at(p placement) (server, error) {
	leader, err := c.leader()
	if err != nil {
		return nil, err
	}
	switch p {
	case atLeader:
		return endpoint{c.nodes[leader].Addr, c.nodes[leader]}, nil
	case atFollower:
		follower := c.follower(leader)
		return endpoint{follower.Addr, follower}, nil
	default:
		return endpoint{strings.Join(c.addrs(), ","), c.nodes[leader]}, nil
	}
}

// follower returns a node other than the leader.
func (c *cluster) follower(leader int) *node.Node { return c.nodes[(leader+1)%len(c.nodes)] }

func (c *cluster) addrs() []string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.Addr)
	}
	return all
}

// cpuTimes returns the CPU time of the leader and the mean CPU time of the followers.
func (c *cluster) cpuTimes(leader int) (leaderCPU, followerCPU time.Duration, err error) {
	for i, n := range c.nodes {
		used, err := cpuTime(n.Process.Pid)
		if err != nil {
			return 0, 0, err
		}
		if i == leader {
			leaderCPU = used
		} else {
			followerCPU += used / time.Duration(len(c.nodes)-1)
		}
	}
	return leaderCPU, followerCPU, nil
}
