package server

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// command is an entry in the command table.
type command struct {
	name       string // lower case
	usage      string // syntax of the arguments; see parseUsage
	summary    string
	reply      string // Markdown for the reference
	flags      commandFlags
	privileged *privilegedOption // nil if no option needs an extra permission
	allKeys    acl.Access        // the access that the command needs to every key; 0 for most commands

	// A command needs at least one of these: parse builds a request for the backend, handle executes the command in
	// the server, and subcommands makes it a container such as CLIENT.
	parse       func(*parser) semaphore.Request
	handle      handler
	subcommands []*command

	// The remaining fields are derived. commandTable.add sets all of them except calls, which New sets.
	fullName  string // "client|id" for a subcommand
	group     string // as in Redis's documentation
	args      []argSpec
	options   []string   // option keywords in args
	minArgs   int        // including the command's name
	variadic  bool       // the command accepts more than minArgs arguments
	keyAccess acl.Access // the access that the first argument needs; 0 if it is not a key
	calls     prometheus.Counter
}

// A handler executes a command that does not use the backend. It receives the arguments after the command's
// name, and returns a reply for [stream.Writer.Value].
type handler func(c *conn, args []string) (any, error)

// noReply is the reply of a handler that has already written one.
type noReply struct{}

// privilegedOption is an option that needs a permission in addition to that of its command. The permission is
// the name of another command, or "command|option".
type privilegedOption struct {
	option, permission string
}

type commandFlags uint

const (
	flagWrite commandFlags = 1 << iota
	flagReadonly
	flagBlocking
	flagFast
	flagAdmin
	flagPubsub
	flagDangerous      // in the ACL category @dangerous; flagAdmin implies that too
	flagNoAuth         // allowed before authentication
	flagNoACL          // allowed for every user
	flagNoMulti        // rejected inside MULTI
	flagNoQueue        // executed immediately inside MULTI
	flagSubscriberMode // allowed after SUBSCRIBE in RESP2
)

// has reports whether the command has any of the flags.
func (c *command) has(flags commandFlags) bool { return c.flags&flags != 0 }

func (c *command) isSubcommand() bool { return c.name != c.fullName }

// commandTable holds all commands. It does not change after newCommandTable.
type commandTable struct {
	list   []*command          // without subcommands
	byName map[string]*command // by fullName
}

func newCommandTable() *commandTable {
	t := &commandTable{byName: map[string]*command{}}
	addGroup := func(group string, commands ...*command) {
		t.list = append(t.list, commands...)
		for _, c := range commands {
			t.add(c, group, c.name)
		}
	}
	addGroup("semaphore", semaphoreCommands()...)
	addGroup("transactions", transactionCommands()...)
	addGroup("connection", connectionCommands()...)
	addGroup("server", serverCommands()...)
	addGroup("pubsub", pubsubCommands()...)
	return t
}

// add indexes a command and its subcommands, and sets their derived fields.
func (t *commandTable) add(c *command, group, fullName string) {
	t.byName[fullName] = c
	c.fullName = fullName
	c.group = group
	c.args = parseUsage(c.usage)
	c.options = keywords(c.args)

	// As in Redis, the arity counts the command's name and the subcommand's.
	c.minArgs = 1 + strings.Count(fullName, "|")
	for _, arg := range c.args {
		if !arg.optional {
			c.minArgs++
		}
		if arg.optional || arg.multiple {
			c.variadic = true
		}
	}

	if len(c.args) > 0 && c.args[0].kind == "key" {
		c.keyAccess = acl.Read
		if c.has(flagWrite) {
			c.keyAccess = acl.Write
		}
	}

	if c.subcommands == nil {
		return
	}
	c.variadic = true
	if c.handle == nil {
		c.minArgs++ // CLIENT needs a subcommand, but COMMAND also works alone
	}
	c.subcommands = append(c.subcommands, helpSubcommand(c))
	for _, sub := range c.subcommands {
		t.add(sub, group, fullName+"|"+sub.name)
	}
}

func helpSubcommand(parent *command) *command {
	return &command{
		name:    "help",
		summary: "Lists the subcommands.",
		flags:   flagNoACL,
		handle:  func(*conn, []string) (any, error) { return helpLines(parent.subcommands), nil },
	}
}

// lookup finds the command or subcommand that args start with, and checks its arity. It returns the arguments
// after the name. With an error, it still returns the command if it exists.
func (t *commandTable) lookup(args [][]byte) (cmd *command, rest [][]byte, err error) {
	// The buffer has room for "command|subcommand". Its size is constant, so it stays on the stack.
	name := appendLower(make([]byte, 0, 2*maxKeywordBytes), args[0])
	cmd = t.byName[string(name)]
	if cmd == nil || cmd.isSubcommand() { // a client cannot send "client|id" as one word
		return nil, nil, errUnknownCommand(args)
	}
	rest = args[1:]

	if cmd.subcommands != nil && len(rest) > 0 {
		name = append(name, '|')
		name = appendLower(name, rest[0])
		sub := t.byName[string(name)]
		if sub == nil {
			return cmd, nil, errorf("unknown subcommand '%s'. Try %s HELP.", truncate(rest[0]), strings.ToUpper(cmd.name))
		}
		cmd = sub
		rest = rest[1:]
	}

	tooFew := len(args) < cmd.minArgs
	tooMany := len(args) > cmd.minArgs && !cmd.variadic
	if tooFew || tooMany {
		return cmd, nil, errWrongArity(cmd.fullName)
	}
	return cmd, rest, nil
}

// maxKeywordBytes exceeds the length of every command name.
const maxKeywordBytes = 24

// appendLower appends up to maxKeywordBytes of word, in lower case.
func appendLower(dst, word []byte) []byte {
	for _, b := range word[:min(len(word), maxKeywordBytes)] {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		dst = append(dst, b)
	}
	return dst
}

func (t *commandTable) inGroup(group string) []*command {
	return slices.DeleteFunc(slices.Clone(t.list), func(c *command) bool { return c.group != group })
}

// permissions returns everything that an ACL rule can name.
func (t *commandTable) permissions() []acl.Permission {
	administrative := command{flags: flagAdmin} // lends its categories to the permission that has no command
	all := []acl.Permission{{Name: PermissionProfile, Categories: administrative.categories()}}
	for name, c := range t.byName {
		all = append(all, acl.Permission{Name: name, Categories: c.categories()})

		if permission, ok := t.optionPermission(c); ok {
			// Give the option the ACL categories of an administrative command in the same group.
			asCommand := command{group: c.group, flags: flagAdmin}
			all = append(all, acl.Permission{Name: permission, Categories: asCommand.categories(), Option: true})
		}
	}
	return all
}

// optionPermission returns the permission for a command's privileged option, such as "sem.delete|force". It returns
// false if there is no such option, or if the option needs the permission of another command.
func (t *commandTable) optionPermission(c *command) (string, bool) {
	if c.privileged == nil || t.byName[c.privileged.permission] != nil {
		return "", false
	}
	return c.privileged.permission, true
}

// categories returns the command's ACL categories, in Redis's order.
func (c *command) categories() []string {
	return namesIf([]condition{
		{"@read", c.has(flagReadonly)},
		{"@write", c.has(flagWrite)},
		{"@pubsub", c.has(flagPubsub)},
		{"@admin", c.has(flagAdmin)},
		{"@fast", c.has(flagFast)},
		{"@slow", !c.has(flagFast)},
		{"@blocking", c.has(flagBlocking)},
		{"@dangerous", c.has(flagAdmin | flagDangerous)},
		{"@connection", c.group == "connection" && c.handle != nil},
		{"@transaction", c.group == "transactions"},
		{"@semaphore", c.group == "semaphore"},
	})
}

type condition struct {
	name  string
	holds bool
}

// namesIf returns the names of the conditions that hold.
func namesIf(conditions []condition) (names []string) {
	for _, c := range conditions {
		if c.holds {
			names = append(names, c.name)
		}
	}
	return names
}

// syntax returns the command's name and usage, such as "CLIENT SETNAME name".
func (c *command) syntax() string {
	return strings.TrimSpace(strings.ToUpper(strings.ReplaceAll(c.fullName, "|", " ")) + " " + c.usage)
}

// runnable returns commands and their subcommands, without HELP subcommands and without containers such as CLIENT.
func runnable(commands []*command) (all []*command) {
	for _, c := range commands {
		isContainer := c.parse == nil && c.handle == nil
		if !isContainer && c.name != "help" {
			all = append(all, c)
		}
		all = append(all, runnable(c.subcommands)...)
	}
	return all
}

func helpLines(commands []*command) (lines stream.Array) {
	for _, c := range runnable(commands) {
		lines = append(lines, stream.Status(c.syntax()+" - "+c.summary))
	}
	return lines
}

// always returns a handler with a fixed reply.
func always(reply any) handler {
	return func(*conn, []string) (any, error) { return reply, nil }
}
