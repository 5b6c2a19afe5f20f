package main

import (
	"cmp"
	"context"
	"iter"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/wire"
)

// Limits that keep the Tab key responsive.
const (
	completionTimeout = 500 * time.Millisecond
	maxCompletions    = 200
)

// nameSource lists the values for an argument, given the arguments before it and the typed prefix.
type nameSource func(ctx context.Context, c *client.Client, args []string, prefix string) []string

// complete returns a function that completes argument i from sources[i]. Errors yield no suggestions.
func (a *app) complete(sources ...nameSource) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(sources) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		source := sources[len(args)]

		cfg, err := a.connection.config()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		c, err := client.New(cfg)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer func() { _ = c.Close() }()

		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		return source(ctx, c, args, prefix), cobra.ShellCompDirectiveNoFileComp
	}
}

func semaphoreNames(ctx context.Context, c *client.Client, _ []string, prefix string) []string {
	return suggest(c.Names(ctx, prefix+"*"), prefix, func(name string) string { return name })
}

func holderIDs(ctx context.Context, c *client.Client, args []string, prefix string) []string {
	return suggest(c.Holders(ctx, args[0]), prefix, func(h client.HolderInfo) string { return h.Holder })
}

func waiterIDs(ctx context.Context, c *client.Client, args []string, prefix string) []string {
	return suggest(c.Waiters(ctx, args[0]), prefix, func(w client.WaiterInfo) string { return w.Holder })
}

func nodeNames(ctx context.Context, c *client.Client, _ []string, prefix string) []string {
	nodes, _ := admin.Nodes(ctx, c)
	return suggest(listOf(nodes), prefix, func(n wire.Node) string { return cmp.Or(n.Label, n.ID) })
}

// suggest returns the names that start with prefix. It skips names with characters that are special to a shell,
// because other clients choose the names, and could use one to inject a command.
func suggest[T any](items iter.Seq2[T, error], prefix string, nameOf func(T) string) (names []string) {
	safe := regexp.MustCompile(`^[\w./][\w./:@%+,-]*$`)
	for item, err := range items {
		if err != nil || len(names) == maxCompletions {
			break
		}
		name := nameOf(item)
		if strings.HasPrefix(name, prefix) && safe.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}
