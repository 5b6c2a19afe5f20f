package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/server/internal/stream"
)

func serverCommands() []*command {
	return []*command{
		{name: "info", usage: "[section...]", flags: flagDangerous, handle: handleInfo, summary: "Returns the server's state and counters."},
		{name: "config", summary: "Reads the configuration.", subcommands: []*command{
			{name: "get", usage: "pattern...", flags: flagAdmin, handle: handleConfigGet, summary: "Returns the Redis parameters that clients read."},
		}},
		{name: "acl", summary: "Manages users.", subcommands: []*command{
			{name: "whoami", handle: handleACLWhoAmI, summary: "Returns the connection's user."},
			{name: "load", flags: flagAdmin, handle: handleACLLoad, summary: "Reloads the ACL file or password file."},
		}},
		{name: "time", flags: flagFast, handle: handleTime, summary: "Returns the server's time."},
		{name: "role", flags: flagFast | flagAdmin, handle: always(stream.Array{"master", 0, stream.Array{}}), summary: "Returns master on every node."},
		{name: "get", usage: "key", flags: flagReadonly | flagFast, handle: handleGet,
			summary: "Returns null for the key that StackExchange.Redis reads when it connects, and fails for all others."},
		clusterCommand(),
	}
}

// tieBreakerKey is the key that StackExchange.Redis reads when it connects, to choose among several masters.
const tieBreakerKey = "__Booksleeve_TieBreak"

// handleGet fails for other keys. To an application that has connected by mistake, null would look like a cache miss.
func handleGet(_ *conn, args []string) (any, error) {
	if args[0] != tieBreakerKey {
		return nil, errUnknownCommand([][]byte{[]byte("GET"), []byte(args[0])})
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
		field("timeout", int(c.server.cfg.IdleTimeout.Seconds())),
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

func handleACLWhoAmI(c *conn, _ []string) (any, error) { return c.user.Name, nil }

func handleACLLoad(c *conn, _ []string) (any, error) {
	if err := c.server.users.reload(); err != nil {
		return nil, errorf("users not reloaded: %v", err)
	}
	c.server.usersReloaded(c)

	// The caller may have lost its own login. It still gets the reply.
	if !c.refreshUser() {
		c.closing = true
	}
	return stream.OK, nil
}

func handleTime(*conn, []string) (any, error) {
	now := time.Now()
	return stream.Array{fmt.Sprint(now.Unix()), fmt.Sprint(now.Nanosecond() / 1000)}, nil
}
