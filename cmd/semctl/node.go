package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

func (a *app) nodeCommand() *cobra.Command {
	var confirm confirmation
	remove := &cobra.Command{
		Use:               "remove NODE",
		Short:             "Remove a node by its ID or label",
		ValidArgsFunction: a.complete(nodeNames),
		RunE: a.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if err := confirm.ask(ctx, "remove node "+termtext.Quote(args[0])); err != nil {
				return err
			}
			return a.removeNode(ctx, c, args[0])
		}),
	}
	confirm.define(remove)

	cmd := &cobra.Command{Use: "node", Short: "Manage the nodes of a cluster"}
	cmd.AddCommand(&cobra.Command{
		Use:   "list",
		Short: "List the nodes",
		Long:  "List the nodes of the cluster. SELF marks the node that replied.",
		RunE:  a.withClient(a.listNodes),
	}, &cobra.Command{
		Use:     "add ADDRESS",
		Short:   "Add a node by its peer address",
		Example: "  semctl node add 10.0.0.4:7361",
		RunE:    a.withClient(a.addNode),
	}, remove, &cobra.Command{
		Use:               "transfer [NODE]",
		Short:             "Transfer leadership",
		Long:              "Transfer leadership to NODE (an ID or label), or to any up-to-date node.",
		ValidArgsFunction: a.complete(nodeNames),
		RunE:              a.withClient(a.transferLeadership),
	}, &cobra.Command{
		Use:   "snapshot",
		Short: "Write a snapshot",
		Long: `Write a snapshot on the node at --addr, and print the path of the file there.
A follower may lag behind. Use the leader to include every acknowledged change.`,
		RunE: a.withClient(a.snapshot),
	})
	return cmd
}

func (a *app) listNodes(ctx context.Context, c *client.Client, _ []string) error {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return err
	}
	list := listing[client.Fields]{
		header: row{"LABEL", "ROLE", "VOTER", "SELF", "ADDRESS", "ID", "CLIENT ADDRESS", "APPLIED INDEX"},
		empty:  "this node has not joined a cluster yet",
		object: func(node client.Fields) object { return objectOf(wireNode(node)) },
		row: func(node client.Fields) row {
			n := wireNode(node)
			var applied any = n.Applied
			if n.Applied < 0 {
				applied = "-"
			}
			return row{n.Label, n.Role, n.Voter, n.Self, n.Address, n.ID, n.ClientAddress, applied}
		},
	}
	return list.print(a, listOf(nodes))
}

func (a *app) addNode(ctx context.Context, c *client.Client, args []string) error {
	id, err := c.AddNode(ctx, args[0])
	if err != nil {
		return err
	}
	return a.print(object{{"added", true}, {"id", id}}, termtext.Quote(id))
}

func (a *app) removeNode(ctx context.Context, c *client.Client, node string) error {
	removed, err := c.RemoveNode(ctx, node)
	switch {
	case err != nil:
		return err
	case !removed:
		return a.printNegative(exitRejected, object{{"removed", false}}, "no such node: "+termtext.Quote(node))
	}
	return a.print(object{{"removed", true}}, "removed")
}

func (a *app) transferLeadership(ctx context.Context, c *client.Client, args []string) error {
	if err := c.TransferLeadership(ctx, optionalArg(args, "")); err != nil {
		return err
	}
	return a.print(object{{"transferred", true}}, "transferred")
}

func (a *app) snapshot(ctx context.Context, c *client.Client, _ []string) error {
	path, err := c.Snapshot(ctx)
	if err != nil {
		return err
	}
	return a.print(object{{"written", true}, {"path", path}}, termtext.Quote(path))
}
