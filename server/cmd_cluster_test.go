package server

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func startAsRedisCluster(t *testing.T, change func(*fakeCluster)) *testServer {
	t.Helper()
	r, n := startInCluster(t, func(c *Config) { c.ClusterCommands = true })
	n.change(change)
	return r
}

func TestClusterWithoutALeaderIsDown(t *testing.T) {
	c := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[2].Role = RoleCandidate }).dial(t)

	for _, command := range []string{"SLOTS", "SHARDS", "NODES"} {
		if got := c.do("CLUSTER " + command); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("CLUSTER %s: got %q, want CLUSTERDOWN", command, got)
		}
	}
	info := c.do("CLUSTER INFO")
	for _, want := range []string{"cluster_state:fail\r\n", "cluster_slots_ok:0\r\n", "cluster_slots_fail:16384\r\n"} {
		if !strings.Contains(info, want) {
			t.Errorf("CLUSTER INFO: got %q, want it to contain %q", info, want)
		}
	}
	c.send("CLUSTER MYID").want("$40\r\nbbbbbbbbbbbbbbbb000000000000000000000000\r\n")
}

func TestLocalNodeIsMasterIfLeaderHasNoClientAddress(t *testing.T) {
	c := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[2].ClientAddress = "" }).dial(t)

	got := c.do("CLUSTER NODES")

	if want := " 10.0.0.2:7360@7361 myself,master - 0 0 7 connected 0-16383\n"; !strings.Contains(got, want) || strings.Contains(got, "dddd") {
		t.Errorf("got %q, want %q and no line for the leader", got, want)
	}
}

func TestClusterWithoutClientAddresses(t *testing.T) {
	c := startAsRedisCluster(t, func(n *fakeCluster) {
		for i := range n.nodes {
			n.nodes[i].ClientAddress = ""
		}
	}).dial(t)

	c.send("CLUSTER SLOTS").want("-ERR no node has a client address\r\n")
	if info := c.do("CLUSTER INFO"); !strings.Contains(info, "cluster_state:fail\r\n") {
		t.Errorf("CLUSTER INFO: got %q, want the state fail", info)
	}
}

func TestOwnWildcardAddressIsResolved(t *testing.T) {
	for _, listens := range []string{":7360", "0.0.0.0:7360", "[::]:7360"} {
		r := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[1].ClientAddress = listens })
		if got, want := r.dial(t).do("CLUSTER NODES"), " 127.0.0.1:7360@7361 myself,slave "; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want it to contain %q", listens, got, want)
		}
	}
	client, end := net.Pipe()
	r := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[1].ClientAddress = ":7360" })
	go r.ServeConn(end)
	if got, want := newClient(t, client).do("CLUSTER NODES"), " 127.0.0.1:7360@7361 myself,slave "; !strings.Contains(got, want) {
		t.Errorf("without TCP: got %q, want it to contain %q", got, want)
	}
}

func TestOtherWildcardAddressesAreOmitted(t *testing.T) {
	c := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[0].ClientAddress = ":7360" }).dial(t)

	if got := c.do("CLUSTER NODES"); strings.Contains(got, "cccc") {
		t.Errorf("got %q, want no line for the node", got)
	}
}

func TestClusterMyIDOfNonMember(t *testing.T) {
	c := startAsRedisCluster(t, func(n *fakeCluster) { n.nodes[1].Self = false }).dial(t)

	c.send("CLUSTER MYID").want("-ERR this node is not a member of the cluster\r\n")
}

func TestModeFollowsTheClusterCommands(t *testing.T) {
	for mode, change := range map[string]func(*Config){
		"standalone": func(*Config) {},
		"cluster":    func(c *Config) { c.ClusterCommands = true },
	} {
		r, _ := startInCluster(t, change)
		c := r.dial(t)
		if got, want := c.do("HELLO"), fmt.Sprintf("$4\r\nmode\r\n$%d\r\n%s\r\n", len(mode), mode); !strings.Contains(got, want) {
			t.Errorf("HELLO: got %q, want %q", got, want)
		}
		if got := c.do("INFO server"); !strings.Contains(got, "redis_mode:"+mode+"\r\n") {
			t.Errorf("INFO: got %q, want the mode %s", got, mode)
		}
		if got := c.do("INFO replication"); !strings.Contains(got, "role:master\r\n") {
			t.Errorf("INFO of a follower: got %q, want the role master", got)
		}
	}
}

// threeNodes starts three servers that share a backend. The first is the leader.
func threeNodes(t *testing.T) ([]*testServer, *fakeCluster) {
	t.Helper()
	backend := newFake()
	shared := &fakeCluster{term: 1}
	var nodes []*testServer
	for i := range 3 {
		r := startOn(t, backend, func(c *Config) { c.Members, c.ClusterCommands = nodeView{shared, i}, true })
		nodes = append(nodes, r)
		shared.nodes = append(shared.nodes, Member{ID: string('a' + rune(i)), ClientAddress: r.addr, Role: RoleFollower})
	}
	shared.nodes[0].Role = RoleLeader
	return nodes, shared
}

// nodeView is the cluster as node i sees it.
type nodeView struct {
	*fakeCluster
	i int
}

func (s nodeView) Topology() Topology {
	t := s.fakeCluster.Topology()
	t.Nodes[s.i].Self = true
	return t
}

func clusterClient(t *testing.T, nodes []*testServer, change func(*redis.ClusterOptions)) *redis.ClusterClient {
	t.Helper()
	o := &redis.ClusterOptions{Addrs: []string{nodes[2].addr}}
	change(o)
	c := redis.NewClusterClient(o)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestClusterClientGoesToTheLeader(t *testing.T) {
	nodes, _ := threeNodes(t)
	c, ctx := clusterClient(t, nodes, func(*redis.ClusterOptions) {}), t.Context()

	for _, key := range []string{"a", "b", "{c}d"} { // of different slots
		if got, err := c.Do(ctx, "SEM.CREATE", key, 1).Result(); got != "OK" || err != nil {
			t.Fatalf("create %s: got %v, %v, want OK", key, got, err)
		}
		if got, err := c.Do(ctx, "SEM.ACQUIRE", key, "HOLDER", "h").Slice(); err != nil || len(got) != 5 || got[0] != "h" {
			t.Fatalf("acquire %s: got %v, %v, want a grant", key, got, err)
		}
		if got, err := c.Do(ctx, "SEM.ACQUIRE", key, "HOLDER", "other").Result(); err != redis.Nil {
			t.Fatalf("acquire %s: got %v, %v, want none", key, got, err)
		}
	}

	if got := nodes[0].metric(t, "commands_total sem.acquire"); got != 6 {
		t.Errorf("got %v of 6 requests at the leader", got)
	}
}

func TestClusterClientReadsFromReplicas(t *testing.T) {
	nodes, _ := threeNodes(t)
	c, ctx := clusterClient(t, nodes, func(o *redis.ClusterOptions) { o.ReadOnly, o.RouteRandomly = true, true }), t.Context()
	if err := c.Do(ctx, "SEM.CREATE", "k", 1).Err(); err != nil {
		t.Fatal(err)
	}
	served := make([]bool, len(nodes))
	for end := time.Now().Add(testTimeout); slices.Contains(served, false) && time.Now().Before(end); {
		if m, err := c.Do(ctx, "SEM.INFO", "k").Result(); err != nil || m.(map[any]any)["capacity"] != int64(1) {
			t.Fatalf("info: got %v, %v, want the capacity 1", m, err)
		}
		for i, n := range nodes {
			served[i] = n.metric(t, "commands_total sem.info") > 0
		}
	}
	if slices.Contains(served, false) {
		t.Errorf("served by: got %v, want every node", served)
	}
}
