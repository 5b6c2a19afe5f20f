package testcluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/tests/internal/netfault"
	"github.com/semserver/semserver/tests/internal/node"
)

const (
	leaderTimeout = 60 * time.Second
	// logLines is how much of each node's log a startup error includes.
	logLines     = 60
	pollInterval = 20 * time.Millisecond
)

// Config configures a Cluster.
type Config struct {
	Binary string
	Nodes  int
	Dir    string   // parent of the data directories
	Flags  []string // extra flags for every node
}

// Cluster is a set of semserver processes. Nodes are numbered from 1.
type Cluster struct {
	Net     *netfault.Network // between the nodes
	members []*member
}

// Open starts the nodes and waits for a leader.
func Open(cfg Config) (*Cluster, error) {
	network, err := netfault.New(cfg.Nodes)
	if err != nil {
		return nil, err
	}
	c := &Cluster{Net: network}
	for i := 1; i <= cfg.Nodes; i++ {
		addr, err := node.FreeAddrOn(fmt.Sprintf("127.0.3.%d", i))
		if err != nil {
			network.Close()
			return nil, err
		}
		c.members = append(c.members, &member{
			binary: cfg.Binary, addr: addr, data: filepath.Join(cfg.Dir, fmt.Sprint("node", i)),
			flags: append(c.peerFlags(i, cfg.Nodes), cfg.Flags...),
		})
	}
	if err := c.bootstrap(); err != nil {
		return nil, errors.Join(err, c.Close(), errors.New(c.Logs(logLines)))
	}
	return c, nil
}

// peerFlags returns the flags for node i in a cluster of n.
func (c *Cluster) peerFlags(i, n int) []string {
	flags := []string{"--node-id", fmt.Sprint("node", i)}
	if n == 1 {
		return flags
	}
	var all []string
	for j := 1; j <= n; j++ {
		all = append(all, c.Net.Advertise(j))
	}
	return append(flags, "--peer-listen", c.Net.Listen(i), "--peer-advertise", c.Net.Advertise(i),
		"--join", strings.Join(all, ","), "--bootstrap-expect", strconv.Itoa(n))
}

func (c *Cluster) bootstrap() error {
	for i := range c.members {
		if err := c.Start(i + 1); err != nil {
			return err
		}
	}
	for i, m := range c.members {
		if err := m.process.Ready(); err != nil {
			return fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	_, err := c.AwaitLeader(0)
	return err
}

// Size returns the number of nodes.
func (c *Cluster) Size() int { return len(c.members) }

// Addr returns the client address of node i. It stays the same across restarts.
func (c *Cluster) Addr(i int) string { return c.members[i-1].addr }

// Addrs returns all client addresses in node order.
func (c *Cluster) Addrs() []string {
	var all []string
	for _, m := range c.members {
		all = append(all, m.addr)
	}
	return all
}

// Leader returns the leader with the highest term, or 0 if there is none.
func (c *Cluster) Leader() (leader int, term int64) {
	for i, m := range c.members {
		if !m.up() || m.paused {
			continue
		}
		if role, nodeTerm, err := Role(m.addr); err == nil && role == "leader" && nodeTerm > term {
			leader, term = i+1, nodeTerm
		}
	}
	return leader, term
}

// AwaitLeader waits for a leader whose term is greater than above.
func (c *Cluster) AwaitLeader(above int64) (int, error) {
	for start := time.Now(); time.Since(start) < leaderTimeout; {
		if leader, term := c.Leader(); term > above {
			return leader, nil
		}
		<-time.After(pollInterval)
	}
	return 0, fmt.Errorf("no leader in a term above %d after %v; connections from unknown sources: %v\n%s",
		above, leaderTimeout, c.Net.UnknownSources(), c.Logs(40))
}

// Close kills all nodes and closes the network. It fails if a node logged a panic or a data race.
func (c *Cluster) Close() error {
	var all []error
	for i, m := range c.members {
		m.kill()
		if err := m.checkLog(); err != nil {
			all = append(all, fmt.Errorf("node %d: %w", i+1, err))
		}
	}
	c.Net.Close()
	return errors.Join(all...)
}

// Log returns the output of node i across all restarts.
func (c *Cluster) Log(i int) string { return c.members[i-1].log() }

// Up reports whether the process of node i is alive, even if paused.
func (c *Cluster) Up(i int) bool { return c.members[i-1].up() }

// Logs returns the last lines of each node's log.
func (c *Cluster) Logs(lines int) string {
	var text strings.Builder
	for i, m := range c.members {
		fmt.Fprintf(&text, "--- log of node %d\n%s", i+1, m.tail(lines))
	}
	return text.String()
}
