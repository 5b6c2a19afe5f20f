package command

import (
	"strings"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/semaphore"
)

// Spec describes a command. It must not be changed once it is in a [Table].
type Spec struct {
	Name    string // lower case
	Usage   string // syntax of the arguments; see parseUsage
	Summary string
	Reply   string // Markdown for the reference
	Flags   Flags
	AllKeys acl.Access // the access that the command needs to every key; 0 for most commands

	// A command needs at least one of these. Handler is for the port that executes the command, and means nothing to this
	// package. Subcommands make it a container such as CLIENT. parse builds a request for the backend.
	Handler     any
	Subcommands []*Spec
	parse       func(*Parser) semaphore.Request

	privileged *privilegedOption // nil if no option needs an extra permission

	// NewTable derives the remaining fields.
	fullName  string
	group     string
	index     int
	args      []Arg
	options   []string // option keywords in args
	minArgs   int      // including the command's name
	variadic  bool     // the command accepts more than minArgs arguments
	keyAccess acl.Access
}

// FullName returns the name by which ACL rules know the command, such as "client|id" for a subcommand.
func (c *Spec) FullName() string { return c.fullName }

// Group returns the name of the command's [Group].
func (c *Spec) Group() string { return c.group }

// Index returns the position of the command in [Table.All]. A subcommand has that of its container.
func (c *Spec) Index() int { return c.index }

// Args describes the arguments.
func (c *Spec) Args() []Arg { return c.args }

// Arity returns the number of words, including the command's name. As in Redis, a negative number means "at least".
func (c *Spec) Arity() int {
	if c.variadic {
		return -c.minArgs
	}
	return c.minArgs
}

// KeyAccess returns the access that the first argument needs, or 0 if that is not a key.
func (c *Spec) KeyAccess() acl.Access { return c.keyAccess }

// privilegedOption is an option that needs a permission in addition to that of its command. The permission is
// the name of another command, or "command|option".
type privilegedOption struct {
	option, permission string
}

// Flags are the properties of a command.
type Flags uint

// The first flags are Redis's, and decide the ACL categories. The others say when a command is allowed.
const (
	Write Flags = 1 << iota
	Readonly
	Blocking
	Fast
	Admin
	Pubsub
	Dangerous // in the ACL category @dangerous; Admin implies that too

	NoAuth         // allowed before authentication
	NoACL          // allowed for every user
	NoMulti        // rejected inside MULTI
	NoQueue        // executed immediately inside MULTI
	SubscriberMode // allowed after SUBSCRIBE in RESP2
)

// Has reports whether the command has any of the flags.
func (c *Spec) Has(flags Flags) bool { return c.Flags&flags != 0 }

func (c *Spec) isSubcommand() bool { return c.Name != c.fullName }

// Categories returns the command's ACL categories, in Redis's order.
func (c *Spec) Categories() []string {
	return namesIf([]condition{
		{"@read", c.Has(Readonly)},
		{"@write", c.Has(Write)},
		{"@pubsub", c.Has(Pubsub)},
		{"@admin", c.Has(Admin)},
		{"@fast", c.Has(Fast)},
		{"@slow", !c.Has(Fast)},
		{"@blocking", c.Has(Blocking)},
		{"@dangerous", c.Has(Admin | Dangerous)},
		{"@connection", c.group == "connection" && c.Handler != nil},
		{"@transaction", c.group == "transactions"},
		{"@semaphore", c.group == "semaphore"},
	})
}

// Syntax returns the command's name and usage, such as "CLIENT SETNAME name".
func (c *Spec) Syntax() string {
	return strings.TrimSpace(strings.ToUpper(strings.ReplaceAll(c.fullName, "|", " ")) + " " + c.Usage)
}

// Runnable returns commands and their subcommands, without HELP subcommands and without containers such as CLIENT.
func Runnable(commands []*Spec) (all []*Spec) {
	for _, c := range commands {
		isContainer := c.parse == nil && c.Handler == nil
		if !isContainer && c.Name != "help" {
			all = append(all, c)
		}
		all = append(all, Runnable(c.Subcommands)...)
	}
	return all
}

// FlagNames returns the flags that COMMAND INFO shows.
func (c *Spec) FlagNames() []string {
	return namesIf([]condition{
		{"write", c.Has(Write)},
		{"readonly", c.Has(Readonly)},
		{"blocking", c.Has(Blocking)},
		{"fast", c.Has(Fast)},
		{"admin", c.Has(Admin)},
		{"pubsub", c.Has(Pubsub)},
		{"no_auth", c.Has(NoAuth)},
		{"no_multi", c.Has(NoMulti)},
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
