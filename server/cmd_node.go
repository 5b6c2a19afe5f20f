package server

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/server/internal/stream"
)

func nodeCommand() *command.Spec {
	return &command.Spec{Name: "sem.node", Summary: "Manages the nodes in cluster mode.", Subcommands: []*command.Spec{
		{Name: "list", Flags: command.Admin, Handler: handleNodeList,
			Summary: "Lists the nodes of the cluster, sorted by label.",
			Reply:   "One map per node: id, label, address, role, voter, self, client_address, applied_index (-1 if unknown), reachable, version, uptime_ms, and lag in log entries behind the leader. The last two are null if unknown."},
		{Name: "add", Usage: "address", Flags: command.Admin, Handler: withClusterAdmin((*Server).addNode),
			Summary: "Adds the empty node at this peer address.",
			Reply:   "The node's ID."},
		{Name: "remove", Usage: "node", Flags: command.Admin, Handler: withClusterAdmin((*Server).removeNode),
			Summary: "Removes a node, given by ID or label.",
			Reply:   "1, or 0 if there is no such node."},
		{Name: "transfer", Usage: "[node]", Flags: command.Admin, Handler: withClusterAdmin((*Server).transferLeadership),
			Summary: "Transfers leadership to the given node, or to the best candidate.",
			Reply:   "`OK`"},
		{Name: "snapshot", Flags: command.Admin, Handler: withClusterAdmin((*Server).snapshot),
			Summary: "Compacts this node's log now, which shortens its next start. This is not a backup.",
			Reply:   "`OK`"},
	}}
}

// ListNodes returns the reply to SEM.NODE LIST. It checks no permission, and may take seconds.
func (s *Server) ListNodes() ([]wire.Node, error) {
	if s.cfg.Members == nil {
		return nil, errNoMembers
	}
	members, err := s.cfg.Members.List()
	return wireNodes(members), err
}

// wireNodes never returns nil, which JSON would show as null.
func wireNodes(members []Member) []wire.Node {
	nodes := make([]wire.Node, len(members))
	for i, m := range members {
		nodes[i] = m.wireNode()
	}
	return nodes
}

// Nodes returns this node's view of the cluster, and false in Redis mode. It checks no permission, and does not block.
func (s *Server) Nodes() ([]wire.Node, bool) {
	if s.cfg.Members == nil {
		return nil, false
	}
	return wireNodes(s.cfg.Members.Topology().Nodes), true
}

func handleNodeList(c *conn, _ []string) (any, error) {
	nodes, err := c.server.ListNodes()
	var reply stream.Array
	for _, node := range nodes {
		reply = append(reply, asMap(node))
	}
	return reply, err
}

// withClusterAdmin returns a handler for an operation that can take seconds. The handler sends earlier replies
// first, and cancels the operation if the client disconnects.
func withClusterAdmin(operation func(*Server, context.Context, []string) (any, error)) handler {
	return func(c *conn, args []string) (any, error) {
		if c.server.cfg.ClusterAdmin == nil || c.server.cfg.Members == nil {
			return nil, errNoMembers
		}
		c.flush()

		var reply any
		var err error
		c.whileConnected(func(ctx context.Context) { reply, err = operation(c.server, ctx, args) })
		return reply, err
	}
}

func (s *Server) addNode(ctx context.Context, args []string) (any, error) {
	if _, _, ok := splitAddress(args[0]); !ok {
		return nil, errorf("address '%s' is not host:port", command.Escape(args[0]))
	}
	return s.cfg.ClusterAdmin.Add(ctx, args[0])
}

func (s *Server) removeNode(ctx context.Context, args []string) (any, error) {
	id, err := s.resolveNode(args[0])
	if err != nil {
		return nil, err
	}
	return s.cfg.ClusterAdmin.Remove(ctx, id)
}

func (s *Server) transferLeadership(ctx context.Context, args []string) (any, error) {
	if len(args) > 1 {
		return nil, command.ArityError("sem.node|transfer")
	}
	if len(args) == 0 {
		return stream.OK, s.cfg.ClusterAdmin.Transfer(ctx, "")
	}
	id, err := s.resolveNode(args[0])
	if err != nil {
		return nil, err
	}
	return stream.OK, s.cfg.ClusterAdmin.Transfer(ctx, id)
}

func (s *Server) snapshot(ctx context.Context, _ []string) (any, error) {
	return stream.OK, s.cfg.ClusterAdmin.Snapshot(ctx)
}

// resolveNode turns an ID or a unique label into an ID. It treats an unknown name as an ID, because the leader
// may know members that this node does not.
func (s *Server) resolveNode(name string) (string, error) {
	if name == "" {
		return "", errorf("node must not be empty")
	}
	members, err := s.cfg.Members.List()
	if err != nil {
		return "", err
	}
	var ids []string
	for _, m := range members {
		if m.ID == name {
			return name, nil
		}
		if m.Label == name {
			ids = append(ids, m.ID)
		}
	}
	switch len(ids) {
	case 0:
		return name, nil
	case 1:
		return ids[0], nil
	}
	return "", errorf("label '%s' is ambiguous; use one of the IDs %s", command.Escape(name), strings.Join(ids, ", "))
}

// splitAddress parses host:port. Both parts are required.
func splitAddress(address string) (host string, port int, ok bool) {
	const maxHostBytes = 255 // as in DNS
	host, digits, err := net.SplitHostPort(address)
	if err != nil || host == "" || len(host) > maxHostBytes {
		return "", 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	return host, int(n), err == nil && n > 0
}
