package server

import (
	"strings"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/server/internal/stream"
)

// commandCommand describes COMMAND. Cluster clients use it to find the key in a command, and redis-cli uses it
// for hints and completion.
func commandCommand() *command {
	return &command{name: "command", handle: handleCommandInfo, summary: "Describes all commands.", subcommands: []*command{
		{name: "count", handle: handleCommandCount, summary: "Returns the number of commands."},
		{name: "info", usage: "[name...]", handle: handleCommandInfo, summary: "Returns the arity, flags and ACL categories of commands."},
		{name: "docs", usage: "[name...]", handle: handleCommandDocs, summary: "Returns the documentation of commands."},
		{name: "getkeys", usage: "command [arg...]", handle: handleCommandGetKeys, summary: "Extracts the key from a command."},
	}}
}

func handleCommandCount(c *conn, _ []string) (any, error) { return len(c.server.commands.list), nil }

func handleCommandInfo(c *conn, names []string) (any, error) {
	return commandInfos(c.server.commands.named(names)), nil
}

func handleCommandDocs(c *conn, names []string) (any, error) {
	return commandDocs(c.server.commands.named(names)), nil
}

func handleCommandGetKeys(c *conn, words []string) (any, error) {
	cmd, rest, err := c.server.commands.lookup(toArgs(words))
	switch {
	case cmd == nil:
		return nil, errorf("Invalid command specified")
	case cmd.keyAccess == 0:
		return nil, errorf("The command has no key arguments")
	case err != nil:
		return nil, errorf("Invalid number of arguments specified for command")
	default:
		return stream.Array{string(rest[0])}, nil
	}
}

// named returns a command or nil for each name. Without names, it returns all commands.
func (t *commandTable) named(names []string) (commands []*command) {
	if len(names) == 0 {
		return t.list
	}
	for _, name := range names {
		commands = append(commands, t.byName[strings.ToLower(name)])
	}
	return commands
}

// commandInfos returns the reply to COMMAND INFO, which has null for a nil command.
func commandInfos(commands []*command) stream.Array {
	infos := make(stream.Array, len(commands))
	for i, c := range commands {
		if c == nil {
			continue
		}

		// A negative arity means "at least".
		arity := c.minArgs
		if c.variadic {
			arity = -arity
		}
		flags := namesIf([]condition{
			{"write", c.has(flagWrite)},
			{"readonly", c.has(flagReadonly)},
			{"blocking", c.has(flagBlocking)},
			{"fast", c.has(flagFast)},
			{"admin", c.has(flagAdmin)},
			{"pubsub", c.has(flagPubsub)},
			{"no_auth", c.has(flagNoAuth)},
			{"no_multi", c.has(flagNoMulti)},
		})
		keyIndex := oneIf(c.keyAccess != 0)

		infos[i] = stream.Array{
			c.fullName,
			arity,
			statusSet(flags),
			keyIndex, // the first key
			keyIndex, // the last key
			keyIndex, // the step between keys
			statusSet(c.categories()),
			stream.Array{}, // tips
			keySpecs(c.keyAccess),
			commandInfos(c.subcommands),
		}
	}
	return infos
}

// keySpecs says in Redis 7's format that the first argument is the only key, or that there is none.
func keySpecs(access acl.Access) stream.Array {
	var flags []string
	switch access {
	case acl.Read:
		flags = []string{"RO", "ACCESS"}
	case acl.Write:
		flags = []string{"RW", "UPDATE"}
	default:
		return nil
	}

	return stream.Array{stream.Map{
		"flags", statusSet(flags),
		"begin_search", stream.Map{"type", "index", "spec", stream.Map{"index", 1}},
		"find_keys", stream.Map{"type", "range", "spec", stream.Map{"lastkey", 0, "keystep", 1, "limit", 0}},
	}}
}

func commandDocs(commands []*command) (docs stream.Map) {
	for _, c := range commands {
		if c == nil {
			continue
		}
		doc := stream.Map{"summary", c.summary, "since", "1.0.0", "group", c.group}
		if c.args != nil {
			doc = append(doc, "arguments", argDocs(c.args))
		}
		if c.subcommands != nil {
			doc = append(doc, "subcommands", commandDocs(c.subcommands))
		}
		docs = append(docs, c.fullName, doc)
	}
	return docs
}

func argDocs(specs []argSpec) (docs stream.Array) {
	for _, s := range specs {
		doc := stream.Map{"name", s.name, "type", s.kind}
		if s.children != nil {
			doc = append(doc, "arguments", argDocs(s.children))
		} else if s.kind != "pure-token" {
			doc = append(doc, "display_text", s.name)
		}
		if s.keyword != "" {
			doc = append(doc, "token", s.keyword)
		}
		if s.kind == "key" {
			doc = append(doc, "key_spec_index", 0)
		}
		flags := namesIf([]condition{{"optional", s.optional}, {"multiple", s.multiple}})
		if flags != nil {
			doc = append(doc, "flags", statusSet(flags))
		}
		docs = append(docs, doc)
	}
	return docs
}

func statusSet(names []string) (s stream.Set) {
	for _, name := range names {
		s = append(s, stream.Status(name))
	}
	return s
}
