package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/wire"
)

func newNodeCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node",
		Short:   "Manage the nodes of a cluster",
		Example: "  semctl node list",
	}
	cmd.AddCommand(
		newNodeListCommand(a),
		newNodeAddCommand(a),
		newNodeRemoveCommand(a),
		newNodeTransferCommand(a),
	)
	return cmd
}

func newNodeListCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the nodes",
		Long: `List the nodes of the cluster. SELF marks the node that replied, and LAG is how
many log entries a node is behind the leader. If no node has the role leader,
the cluster has no quorum or is holding an election.`,
		Example: "  semctl node list",
		RunE:    a.withClient(runNodeList),
	}
}

func runNodeList(ctx context.Context, c *client.Client, out *printer, _ []string) error {
	nodes, err := admin.Nodes(ctx, c)
	if err != nil {
		return err
	}

	list := listing[wire.Node]{
		header: row{"LABEL", "ROLE", "VOTER", "SELF", "ADDRESS", "ID", "VERSION", "UPTIME", "LAG"},
		empty:  "this node has not joined a cluster yet",
		row:    nodeRow,
		object: func(node wire.Node) object { return objectOf(node) },
	}
	return list.print(out, listOf(nodes))
}

func nodeRow(node wire.Node) row {
	var uptime any = "-"
	if node.UptimeMS != nil {
		uptime = (time.Duration(*node.UptimeMS) * time.Millisecond).Truncate(time.Second)
	}
	var lag any = "-"
	if node.Lag != nil {
		lag = *node.Lag
	}
	return row{node.Label, node.Role, node.Voter, node.Self, node.Address, node.ID, node.Version, uptime, lag}
}

func newNodeAddCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "add ADDRESS",
		Short:   "Add a node by its peer address",
		Example: "  semctl node add 10.0.0.4:7361",
		RunE:    a.withClient(runNodeAdd),
	}
}

func runNodeAdd(ctx context.Context, c *client.Client, out *printer, args []string) error {
	id, err := admin.AddNode(ctx, c, args[0])
	if err != nil {
		return err
	}
	return out.print(object{{"added", true}, {"id", id}}, termtext.Quote(id))
}

type nodeRemoveOptions struct{ confirm confirmation }

func newNodeRemoveCommand(a *app) *cobra.Command {
	var opts nodeRemoveOptions
	cmd := &cobra.Command{
		Use:               "remove NODE",
		Short:             "Remove a node by its ID or label",
		Example:           "  semctl node remove node-3",
		ValidArgsFunction: a.complete(nodeNames),
		RunE:              a.withClient(opts.run),
	}
	opts.confirm.define(cmd)
	return cmd
}

func (opts *nodeRemoveOptions) run(ctx context.Context, c *client.Client, out *printer, args []string) error {
	node := args[0] // an ID or a label
	if err := opts.confirm.ask(ctx, "remove node "+termtext.Quote(node)); err != nil {
		return err
	}
	removed, err := admin.RemoveNode(ctx, c, node)
	if err != nil {
		return err
	}

	o := object{{"removed", removed}}
	if !removed {
		return out.printNegative(exitRejected, o, "no such node: "+termtext.Quote(node))
	}
	return out.print(o, "removed")
}

func newNodeTransferCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "transfer [NODE]",
		Short:             "Transfer leadership",
		Long:              "Transfer leadership to NODE (an ID or label), or to any up-to-date node.",
		Example:           "  semctl node transfer node-2",
		ValidArgsFunction: a.complete(nodeNames),
		RunE:              a.withClient(runNodeTransfer),
	}
}

func runNodeTransfer(ctx context.Context, c *client.Client, out *printer, args []string) error {
	node := optionalArg(args, "") // an ID or a label; empty lets the cluster choose
	if err := admin.TransferLeadership(ctx, c, node); err != nil {
		return err
	}
	return out.print(object{{"transferred", true}}, "transferred")
}
