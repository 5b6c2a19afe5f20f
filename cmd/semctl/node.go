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
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, runNodeList)
		},
	}
}

func runNodeList(ctx context.Context, c *client.Client, out *printer) error {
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

type nodeAddOptions struct {
	address string // the new node's peer address
}

func newNodeAddCommand(a *app) *cobra.Command {
	var opts nodeAddOptions
	return &cobra.Command{
		Use:     "add ADDRESS",
		Short:   "Add a node by its peer address",
		Example: "  semctl node add 10.0.0.4:7361",
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.address = args[0]
			return a.withClient(cmd, opts.run)
		},
	}
}

func (opts *nodeAddOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	id, err := admin.AddNode(ctx, c, opts.address)
	if err != nil {
		return err
	}
	return out.print(object{{"added", true}, {"id", id}}, termtext.Quote(id))
}

type nodeRemoveOptions struct {
	node    string // an ID or a label
	confirm confirmation
}

func newNodeRemoveCommand(a *app) *cobra.Command {
	var opts nodeRemoveOptions
	cmd := &cobra.Command{
		Use:               "remove NODE",
		Short:             "Remove a node by its ID or label",
		Example:           "  semctl node remove node-3",
		ValidArgsFunction: a.complete(nodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.node = args[0]
			return a.withClient(cmd, opts.run)
		},
	}
	opts.confirm.define(cmd)
	return cmd
}

func (opts *nodeRemoveOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	if err := opts.confirm.ask(ctx, "remove node "+termtext.Quote(opts.node)); err != nil {
		return err
	}
	removed, err := admin.RemoveNode(ctx, c, opts.node)
	if err != nil {
		return err
	}

	o := object{{"removed", removed}}
	if !removed {
		return out.printNegative(exitRejected, o, "no such node: "+termtext.Quote(opts.node))
	}
	return out.print(o, "removed")
}

type nodeTransferOptions struct {
	node string // an ID or a label; empty lets the cluster choose
}

func newNodeTransferCommand(a *app) *cobra.Command {
	var opts nodeTransferOptions
	return &cobra.Command{
		Use:               "transfer [NODE]",
		Short:             "Transfer leadership",
		Long:              "Transfer leadership to NODE (an ID or label), or to any up-to-date node.",
		Example:           "  semctl node transfer node-2",
		ValidArgsFunction: a.complete(nodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.node = optionalArg(args, "")
			return a.withClient(cmd, opts.run)
		},
	}
}

func (opts *nodeTransferOptions) run(ctx context.Context, c *client.Client, out *printer) error {
	if err := admin.TransferLeadership(ctx, c, opts.node); err != nil {
		return err
	}
	return out.print(object{{"transferred", true}}, "transferred")
}
