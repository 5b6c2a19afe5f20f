package testserver

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/semserver/semserver/internal/testing/diskfault"
	"github.com/semserver/semserver/internal/testing/netfault"
)

// Start starts a single node with an empty data directory.
func Start(t testing.TB, flags ...string) *Node {
	t.Helper()
	return Config{Flags: flags}.Start(t)
}

// StartRedisMode starts a server that keeps its state in the Redis at url.
func StartRedisMode(t testing.TB, url string, flags ...string) *Node {
	t.Helper()
	return Config{Redis: url, Flags: flags}.Start(t)
}

// StartCluster starts a Raft cluster. Every node gets the flags.
func StartCluster(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return Config{Flags: flags}.StartCluster(t, size)
}

// Config describes servers. The zero value is a server with default settings.
type Config struct {
	// Flags are passed to every server.
	Flags []string

	// Redis is the URL of the Redis for Redis mode. It does not apply to a cluster.
	Redis string

	// NetworkFaults routes the traffic between the nodes of a cluster through Cluster.Network.
	NetworkFaults bool

	// DiskFaults routes the fsyncs of each server through Node.Disk.
	DiskFaults bool

	// Routine says that the test does only what operators do every day. It then fails if a server logs an error.
	Routine bool

	// NoRace builds the server without the race detector even if the test has it. It is for tests whose timing a
	// server cannot meet at a tenth of its speed.
	NoRace bool

	// Binary is the program to run instead of the server in this source tree.
	Binary string
}

// Start starts a server and waits until it is ready.
func (cfg Config) Start(t testing.TB) *Node {
	t.Helper()
	n := cfg.New(t)
	n.Start()
	return n
}

// StartCluster starts a cluster and waits until all its nodes are ready. By then, they know each other and the leader.
func (cfg Config) StartCluster(t testing.TB, size int) *Cluster {
	t.Helper()
	c := cfg.NewCluster(t, size)
	c.Start()
	return c
}

// New returns a server that has not been started, so that the test can change its fields.
func (cfg Config) New(t testing.TB) *Node {
	t.Helper()
	n := &Node{
		Addr:    FreeAddr(t),
		HTTP:    FreeAddr(t),
		Flags:   slices.Clone(cfg.Flags),
		t:       t,
		binary:  cfg.binary(t),
		redis:   cfg.Redis,
		routine: cfg.Routine,
	}
	if cfg.Redis == "" {
		n.DataDir = t.TempDir()
	}
	if cfg.DiskFaults {
		n.Disk = diskfault.New()
		t.Cleanup(n.Disk.Close)
	}

	// Cleanup functions run in reverse order, so the node stops before it loses its ports and its directory.
	t.Cleanup(n.finish)
	return n
}

// NewCluster returns a cluster that has not been started, so that the test can give each node its own flags. With size
// 1, the node runs alone and has no peer address.
func (cfg Config) NewCluster(t testing.TB, size int) *Cluster {
	t.Helper()
	c := &Cluster{t: t, cfg: cfg}
	for range size {
		c.Add(cfg.Flags...)
	}
	if cfg.NetworkFaults {
		c.startNetwork()
	}

	if size == 1 {
		c.Nodes[0].Peer = ""
		return c
	}
	for _, n := range c.Nodes {
		n.Flags = append(n.Flags, "--bootstrap-expect", strconv.Itoa(size), "--join", c.Peers())
	}
	return c
}

// Add returns a new node of the cluster that has not been started. It gets only these flags, which usually include
// --join. Cluster.Network does not cover it.
func (c *Cluster) Add(flags ...string) *Node {
	c.t.Helper()
	number := len(c.Nodes) + 1
	peer := FreeAddrOn(c.t, netfault.NodeIP(number))

	cfg := c.cfg
	cfg.Flags = flags
	n := cfg.New(c.t)
	n.Number = number
	n.ID = fmt.Sprint("n", number)
	n.Peer = peer
	n.peerListen = peer

	c.Nodes = append(c.Nodes, n)
	return n
}

// startNetwork puts a proxy in front of each node's peer address.
func (c *Cluster) startNetwork() {
	c.t.Helper()
	var targets []string
	for _, n := range c.Nodes {
		targets = append(targets, n.peerListen)
	}
	network, err := netfault.New(targets...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		network.Close()
		if unknown := network.UnknownSources(); c.t.Failed() && len(unknown) > 0 {
			c.t.Logf("the network rejected connections from unknown sources: %v", unknown)
		}
	})

	c.Network = network
	for _, n := range c.Nodes {
		n.Peer = network.Advertise(n.Number)
	}
}

func (cfg Config) binary(t testing.TB) string {
	t.Helper()
	if cfg.Binary != "" {
		return cfg.Binary
	}
	return build(t, "cmd/semserver", testHasRaceDetector() && !cfg.NoRace)
}
