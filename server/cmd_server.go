package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/server/internal/stream"
)

func serverCommands() []*command.Spec {
	return []*command.Spec{
		{Name: "info", Usage: "[section...]", Flags: command.Dangerous, Handler: handleInfo, Summary: "Returns the server's state and counters."},
		{Name: "config", Summary: "Reads the configuration.", Subcommands: []*command.Spec{
			{Name: "get", Usage: "pattern...", Flags: command.Admin, Handler: handleConfigGet, Summary: "Returns the Redis parameters that clients read."},
		}},
		{Name: "acl", Summary: "Manages users.", Subcommands: []*command.Spec{
			{Name: "whoami", Handler: handleACLWhoAmI, Summary: "Returns the connection's user."},
			{Name: "load", Flags: command.Admin, Handler: handleACLLoad, Summary: "Reloads the ACL file or password file."},
		}},
		{Name: "time", Flags: command.Fast, Handler: handleTime, Summary: "Returns the server's time."},
		{Name: "role", Flags: command.Fast | command.Admin, Handler: always(stream.Array{"master", 0, stream.Array{}}), Summary: "Returns master on every node."},
		{Name: "get", Usage: "key", Flags: command.Readonly | command.Fast, Handler: handleGet,
			Summary: "Returns null for the key that StackExchange.Redis reads when it connects, and fails for all others."},
		{Name: "cluster", Usage: "subcommand [arg...]", Handler: handleCluster, Summary: "Fails with an error that says to use a plain client."},
	}
}

// handleCluster begins its error with Redis's words, because clients that probe for a cluster match on them.
func handleCluster(*conn, []string) (any, error) {
	return nil, errorf("This instance has cluster support disabled (semserver is not a Redis Cluster; use a plain client, with any node)")
}

// tieBreakerKey is the key that StackExchange.Redis reads when it connects, to choose among several masters.
const tieBreakerKey = "__Booksleeve_TieBreak"

// handleGet fails for other keys. To an application that has connected by mistake, null would look like a cache miss.
func handleGet(_ *conn, args []string) (any, error) {
	if args[0] != tieBreakerKey {
		return nil, command.UnknownError(command.Words("GET", args[0]))
	}
	return nil, nil
}

func handleConfigGet(c *conn, args []string) (any, error) {
	parameters := []Field{
		{"appendonly", "no"},
		{"databases", "1"},
		field("maxclients", c.server.cfg.MaxClients),
		field("maxmemory", c.server.cfg.Limits.MaxMemory),
		{"maxmemory-policy", "noeviction"},
		field("proto-max-bulk-len", stream.MaxCommandBytes),
		{"replica-read-only", "no"},
		{"save", ""},
		{"slave-read-only", "no"},
		{"timeout", "0"},
	}

	var reply stream.Map
	for _, arg := range args {
		arg = strings.ToLower(arg)
		if len(arg) > glob.MaxPattern {
			return nil, errorf("pattern is longer than %d bytes", glob.MaxPattern)
		}
		pattern := glob.Compile(arg)
		for _, p := range parameters {
			listed := slices.Contains(reply, any(p.Name)) // by an earlier pattern
			if pattern.Match(p.Name) && !listed {
				reply = append(reply, p.Name, p.Value)
			}
		}
	}
	return reply, nil
}

func handleACLWhoAmI(c *conn, _ []string) (any, error) { return c.session.User().Name, nil }

func handleACLLoad(c *conn, _ []string) (any, error) {
	if err := c.server.users.Reload(); err != nil {
		return nil, errorf("users not reloaded: %v", err)
	}
	c.server.usersReloaded(c)

	// The caller may have lost its own login. It still gets the reply.
	if !c.session.Refresh() {
		c.closing = true
	}
	return stream.OK, nil
}

func handleTime(*conn, []string) (any, error) {
	now := time.Now()
	return stream.Array{fmt.Sprint(now.Unix()), fmt.Sprint(now.Nanosecond() / 1000)}, nil
}
