package server

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

const (
	clusterSlots       = 16384
	clusterNodeIDBytes = 40
)

// clusterCommand describes CLUSTER, which presents the nodes as a Redis Cluster with one shard. The leader is the
// master, so cluster clients connect to it directly. There are no redirects: every node executes every command.
func clusterCommand() *command.Spec {
	return &command.Spec{Name: "cluster", Summary: "Presents the nodes as a Redis Cluster.", Subcommands: []*command.Spec{
		{Name: "slots", Handler: withShard(clusterSlotsReply), Summary: "Returns one slot range with the reachable nodes."},
		{Name: "shards", Handler: withShard(clusterShardsReply), Summary: "Returns one shard with all nodes."},
		{Name: "nodes", Handler: withShard(clusterNodesReply), Summary: "Returns one line per node."},
		{Name: "info", Handler: withShard(clusterInfoReply), Summary: "Returns the state of the cluster."},
		{Name: "myid", Handler: withShard(clusterMyIDReply), Summary: "Returns this node's ID in CLUSTER NODES."},
	}}
}

// shard is a Topology as cluster clients see it.
type shard struct {
	Topology
	nodes []shardNode // the members that have a client address: first the master, then the others by label
	err   error       // set if there is no master
}

type shardNode struct {
	Member
	id   string // Member.ID, padded by clusterNodeID
	host string // the host in the client address
	port int
}

// withShard returns a handler that replies from the current topology.
func withShard(reply func(shard) (any, error)) handler {
	return func(c *conn, _ []string) (any, error) {
		if !c.server.cfg.ClusterCommands || c.server.cfg.Members == nil {
			return nil, errClusterDisabled
		}
		return reply(newShard(c.server.cfg.Members.Topology(), c.socket.LocalAddress()))
	}
}

func newShard(t Topology, localAddr string) shard {
	if !slices.ContainsFunc(t.Nodes, func(m Member) bool { return m.Role == RoleLeader }) {
		return shard{Topology: t, err: semaphore.ErrDown}
	}

	var nodes []shardNode
	for _, m := range t.Nodes {
		if m.Self {
			m.ClientAddress = resolveWildcard(m.ClientAddress, localAddr)
		}
		if host, port, ok := splitAddress(m.ClientAddress); ok {
			nodes = append(nodes, shardNode{Member: m, id: clusterNodeID(m.ID), host: host, port: port})
		}
	}

	master := slices.IndexFunc(nodes, func(n shardNode) bool { return n.Role == RoleLeader })
	if master < 0 {
		// The leader has no client address. Present this node as the master, because it forwards to the leader.
		master = slices.IndexFunc(nodes, func(n shardNode) bool { return n.Self })
	}
	if master < 0 {
		return shard{Topology: t, err: errorf("no node has a client address")}
	}

	nodes[0], nodes[master] = nodes[master], nodes[0]
	slices.SortFunc(nodes[1:], func(a, b shardNode) int { return strings.Compare(a.id, b.id) })
	return shard{Topology: t, nodes: nodes}
}

// resolveWildcard replaces a host such as 0.0.0.0 with the one that the client connected to.
func resolveWildcard(address, localAddr string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if host != "" && !net.ParseIP(host).IsUnspecified() {
		return address
	}

	host, _, err = net.SplitHostPort(localAddr)
	if err != nil {
		host = "127.0.0.1" // the client uses a Unix socket
	}
	return net.JoinHostPort(host, port)
}

// clusterNodeID pads an ID to the length that cluster clients expect.
func clusterNodeID(id string) string {
	return id + strings.Repeat("0", max(0, clusterNodeIDBytes-len(id)))
}

func clusterSlotsReply(s shard) (any, error) {
	slots := stream.Array{0, clusterSlots - 1}
	for _, n := range s.nodes {
		if n.Role != RoleUnreachable {
			slots = append(slots, stream.Array{n.host, n.port, n.id, stream.Map{}})
		}
	}
	return stream.Array{slots}, s.err
}

func clusterShardsReply(s shard) (any, error) {
	var nodes stream.Array
	for i, n := range s.nodes {
		role := "replica"
		if i == 0 {
			role = "master"
		}
		health := "online"
		if n.Role == RoleUnreachable {
			health = "fail"
		}

		nodes = append(nodes, stream.Map{
			"id", n.id,
			"port", n.port,
			"ip", n.host,
			"endpoint", n.host,
			"role", role,
			"replication-offset", max(0, n.Applied),
			"health", health,
		})
	}
	return stream.Array{stream.Map{"slots", stream.Array{0, clusterSlots - 1}, "nodes", nodes}}, s.err
}

func clusterNodesReply(s shard) (any, error) {
	var text strings.Builder
	for i, n := range s.nodes {
		flags := "slave"
		master := s.nodes[0].id
		slots := ""
		if i == 0 {
			flags = "master"
			master = "-"
			slots = fmt.Sprintf(" 0-%d", clusterSlots-1)
		}
		if n.Self {
			flags = "myself," + flags
		}

		link := "connected"
		if n.Role == RoleUnreachable {
			flags += ",fail"
			link = "disconnected"
		}

		// The zeros are the times of the last ping and pong, and the term serves as the epoch.
		_, peerPort, _ := splitAddress(n.Address)
		address := fmt.Sprintf("%s:%d@%d", n.host, n.port, peerPort)
		fmt.Fprintf(&text, "%s %s %s %s 0 0 %d %s%s\n", n.id, address, flags, master, s.Term, link, slots)
	}
	return stream.Verbatim(text.String()), s.err
}

func clusterInfoReply(s shard) (any, error) {
	state := "ok"
	served := clusterSlots
	if s.err != nil {
		state = "fail"
		served = 0
	}

	return stream.Verbatim(formatFields([]Field{
		field("cluster_state", state),
		field("cluster_slots_assigned", clusterSlots),
		field("cluster_slots_ok", served),
		field("cluster_slots_pfail", 0),
		field("cluster_slots_fail", clusterSlots-served),
		field("cluster_known_nodes", len(s.Nodes)),
		field("cluster_size", 1),
		field("cluster_current_epoch", s.Term),
		field("cluster_my_epoch", s.Term),
		field("cluster_stats_messages_sent", 0),
		field("cluster_stats_messages_received", 0),
		field("total_cluster_links_buffer_limit_exceeded", 0),
	})), nil
}

func clusterMyIDReply(s shard) (any, error) {
	for _, m := range s.Nodes {
		if m.Self {
			return clusterNodeID(m.ID), nil
		}
	}
	return nil, errorf("this node is not a member of the cluster")
}
