package main

import (
	"context"
	"slices"
	"strings"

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
		Long:  "List the nodes of the cluster. SELF marks the node that answered.",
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
	// The most useful columns come first, followed by all others that the server sends.
	columns := []string{"label", "role", "voter", "self", "address"}
	for _, f := range slices.Concat(nodes...) {
		if !slices.Contains(columns, f.Name) {
			columns = append(columns, f.Name)
		}
	}
	list := listing[client.Fields]{
		empty: "this node has not joined a cluster yet",
		format: func(node client.Fields) (_ object, r row) {
			for _, name := range columns {
				r = append(r, nodeCell(node, name))
			}
			return fieldsObject(node), r
		},
	}
	for _, name := range columns {
		list.header = append(list.header, strings.ToUpper(strings.ReplaceAll(name, "_", " ")))
	}
	return list.print(a, listOf(nodes))
}

func nodeCell(node client.Fields, name string) any {
	isBool := name == "voter" || name == "self"
	switch {
	case isBool && node.Int(name) == 1:
		return "yes"
	case isBool:
		return "no"
	case node.Value(name) == nil || node.Int(name) < 0:
		return "-"
	}
	return node.Value(name)
}

func (a *app) addNode(ctx context.Context, c *client.Client, args []string) error {
	id, err := c.AddNode(ctx, args[0])
	if err != nil {
		return err
	}
	return a.print(object{{"added", true}, {"answer", id}}, termtext.Quote(id))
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
	return a.print(object{{"written", true}, {"answer", path}}, termtext.Quote(path))
}
