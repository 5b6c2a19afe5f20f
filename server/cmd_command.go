package server

import (
	"strings"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/server/internal/stream"
)

// commandCommand describes COMMAND. redis-cli uses it for hints and completion.
func commandCommand() *command.Spec {
	return &command.Spec{Name: "command", Handler: handleCommandInfo, Summary: "Describes all commands.", Subcommands: []*command.Spec{
		{Name: "count", Handler: handleCommandCount, Summary: "Returns the number of commands."},
		{Name: "info", Usage: "[name...]", Handler: handleCommandInfo, Summary: "Returns the arity, flags and ACL categories of commands."},
		{Name: "docs", Usage: "[name...]", Handler: handleCommandDocs, Summary: "Returns the documentation of commands."},
	}}
}

func handleCommandCount(c *conn, _ []string) (any, error) { return len(c.server.commands.All()), nil }

func handleCommandInfo(c *conn, names []string) (any, error) {
	return commandInfos(named(c.server.commands, names)), nil
}

func handleCommandDocs(c *conn, names []string) (any, error) {
	return commandDocs(named(c.server.commands, names)), nil
}

// named returns a command or nil for each name. Without names, it returns all commands.
func named(t *command.Table, names []string) (commands []*command.Spec) {
	if len(names) == 0 {
		return t.All()
	}
	for _, name := range names {
		commands = append(commands, t.Find(strings.ToLower(name)))
	}
	return commands
}

// commandInfos returns the reply to COMMAND INFO, which has null for a nil command.
func commandInfos(commands []*command.Spec) stream.Array {
	infos := make(stream.Array, len(commands))
	for i, c := range commands {
		if c == nil {
			continue
		}

		keyIndex := oneIf(c.KeyAccess() != 0)

		infos[i] = stream.Array{
			c.FullName(),
			c.Arity(),
			statusSet(c.FlagNames()),
			keyIndex, // the first key
			keyIndex, // the last key
			keyIndex, // the step between keys
			statusSet(c.Categories()),
			stream.Array{}, // tips
			keySpecs(c.KeyAccess()),
			commandInfos(c.Subcommands),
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

func commandDocs(commands []*command.Spec) (docs stream.Map) {
	for _, c := range commands {
		if c == nil {
			continue
		}
		doc := stream.Map{"summary", c.Summary, "since", "1.0.0", "group", c.Group()}
		if c.Args() != nil {
			doc = append(doc, "arguments", argDocs(c.Args()))
		}
		if c.Subcommands != nil {
			doc = append(doc, "subcommands", commandDocs(c.Subcommands))
		}
		docs = append(docs, c.FullName(), doc)
	}
	return docs
}

func argDocs(specs []command.Arg) (docs stream.Array) {
	for _, s := range specs {
		doc := stream.Map{"name", s.Name, "type", s.Kind}
		if s.Children != nil {
			doc = append(doc, "arguments", argDocs(s.Children))
		} else if s.Kind != "pure-token" {
			doc = append(doc, "display_text", s.Name)
		}
		if s.Keyword != "" {
			doc = append(doc, "token", s.Keyword)
		}
		if s.Kind == "key" {
			doc = append(doc, "key_spec_index", 0)
		}

		var flags []string
		if s.Optional {
			flags = append(flags, "optional")
		}
		if s.Multiple {
			flags = append(flags, "multiple")
		}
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
