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
			Reply:   "One map per node, with these fields: id, label, address, role, voter, self, applied_index, reachable, version, uptime_ms, and lag."},
		{Name: "add", Usage: "address", Flags: command.Admin, Handler: withClusterAdmin((*Server).addNode),
			Summary: "Adds a new node to the cluster. The address is the one at which the other nodes reach it.",
			Reply:   "The node's ID."},
		{Name: "remove", Usage: "node", Flags: command.Admin, Handler: withClusterAdmin((*Server).removeNode),
			Summary: "Removes a node, given by ID or label.",
			Reply:   "1, or 0 if there is no such node."},
		{Name: "transfer", Usage: "[node]", Flags: command.Admin, Handler: withClusterAdmin((*Server).transferLeadership),
			Summary: "Makes the given node the leader, or the most up-to-date other node if you name none.",
			Reply:   "`OK`"},
		{Name: "snapshot", Flags: command.Admin, Handler: withClusterAdmin((*Server).snapshot),
			Summary: "Saves this node's state to disk, so that its next start has fewer logged requests to replay. This is not a backup.",
			Reply:   "`OK`"},
	}}
}

// ListNodes returns the reply to SEM.NODE LIST. It checks no permission, does not block, and fails only in Redis mode.
func (s *Server) ListNodes() ([]wire.Node, error) {
	if s.cfg.ClusterAdmin == nil {
		return nil, errNoMembers
	}

	nodes := []wire.Node{} // not nil, which JSON would show as null
	for _, m := range s.cfg.ClusterAdmin.List() {
		nodes = append(nodes, m.wireNode())
	}
	return nodes, nil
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
		if c.server.cfg.ClusterAdmin == nil {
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
	if !isHostPort(args[0]) {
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

	var ids []string
	for _, m := range s.cfg.ClusterAdmin.List() {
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

// isHostPort reports whether an address has both a host and a port.
func isHostPort(address string) bool {
	const maxHostBytes = 255 // as in DNS
	host, digits, err := net.SplitHostPort(address)
	if err != nil || host == "" || len(host) > maxHostBytes {
		return false
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	return err == nil && n > 0
}
