package command

import (
	"slices"
	"strings"

	"github.com/semserver/semserver/internal/acl"
)

// PermissionProfile allows a user to read the server's profiles over HTTP. It belongs to no command, and has the ACL
// categories of an administrative one.
const PermissionProfile = "pprof"

// Group is a set of related commands. Its name is as in Redis's documentation.
type Group struct {
	Name  string
	Specs []*Spec
}

// Table holds all commands of a server. It is immutable.
type Table struct {
	list   []*Spec          // without subcommands
	byName map[string]*Spec // by full name
}

// NewTable takes over the specs of the groups.
func NewTable(groups ...Group) *Table {
	t := &Table{byName: map[string]*Spec{}}
	for _, group := range groups {
		for _, c := range group.Specs {
			c.index = len(t.list)
			t.list = append(t.list, c)
			t.add(c, group.Name, c.Name)
		}
	}
	return t
}

// add indexes a command and its subcommands, and sets their derived fields.
func (t *Table) add(c *Spec, group, fullName string) {
	t.byName[fullName] = c
	c.fullName = fullName
	c.group = group
	c.args = parseUsage(c.Usage)
	c.options = keywords(c.args)

	// As in Redis, the arity counts the command's name and the subcommand's.
	c.minArgs = 1 + strings.Count(fullName, "|")
	for _, arg := range c.args {
		if !arg.Optional {
			c.minArgs++
		}
		if arg.Optional || arg.Multiple {
			c.variadic = true
		}
	}

	if len(c.args) > 0 && c.args[0].Kind == "key" {
		c.keyAccess = acl.Read
		if c.Has(Write) {
			c.keyAccess = acl.Write
		}
	}

	if c.Subcommands == nil {
		return
	}
	c.variadic = true
	if c.Handler == nil {
		c.minArgs++ // CLIENT needs a subcommand, but COMMAND also works alone
	}
	for _, sub := range c.Subcommands {
		sub.index = c.index
		t.add(sub, group, fullName+"|"+sub.Name)
	}
}

// Lookup finds the command or subcommand that args start with, and checks its arity. It returns the arguments
// after the name. With an error, it still returns the command if it exists.
func (t *Table) Lookup(args [][]byte) (cmd *Spec, rest [][]byte, err error) {
	// The buffer has room for "command|subcommand". Its size is constant, so it stays on the stack.
	name := appendLower(make([]byte, 0, 2*maxKeywordBytes), args[0])
	cmd = t.byName[string(name)]
	if cmd == nil || cmd.isSubcommand() { // a client cannot send "client|id" as one word
		return nil, nil, UnknownError(args)
	}
	rest = args[1:]

	if cmd.Subcommands != nil && len(rest) > 0 {
		name = append(name, '|')
		name = appendLower(name, rest[0])
		sub := t.byName[string(name)]
		if sub == nil {
			return cmd, nil, errorf("unknown subcommand '%s'. Try %s HELP.", Truncate(rest[0]), strings.ToUpper(cmd.Name))
		}
		cmd = sub
		rest = rest[1:]
	}

	tooFew := len(args) < cmd.minArgs
	tooMany := len(args) > cmd.minArgs && !cmd.variadic
	if tooFew || tooMany {
		return cmd, nil, ArityError(cmd.fullName)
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

// All returns the commands without their subcommands. The caller must not change the slice.
func (t *Table) All() []*Spec { return t.list }

// Find returns the command with this full name, or nil.
func (t *Table) Find(fullName string) *Spec { return t.byName[fullName] }

// InGroup returns the commands of a group, without their subcommands.
func (t *Table) InGroup(group string) []*Spec {
	return slices.DeleteFunc(slices.Clone(t.list), func(c *Spec) bool { return c.group != group })
}

// Permissions returns everything that an ACL rule can name.
func (t *Table) Permissions() []acl.Permission {
	administrative := Spec{Flags: Admin} // lends its categories to the permission that has no command
	all := []acl.Permission{{Name: PermissionProfile, Categories: administrative.Categories()}}
	for name, c := range t.byName {
		all = append(all, acl.Permission{Name: name, Categories: c.Categories()})

		if permission, ok := t.optionPermission(c); ok {
			// Give the option the ACL categories of an administrative command in the same group.
			asCommand := Spec{group: c.group, Flags: Admin}
			all = append(all, acl.Permission{Name: permission, Categories: asCommand.Categories(), Option: true})
		}
	}
	return all
}

// Allowed returns the SEM commands and privileged options that user may use on key. If key is empty, it ignores the
// user's key patterns.
func (t *Table) Allowed(user *acl.User, key string) []string {
	var names []string
	for _, c := range Runnable(t.InGroup("semaphore")) {
		onSomeKey := key == "" && c.keyAccess != 0 && user.CanRun(c.fullName)
		if !onSomeKey && Authorize(user, c, Words(key)) != nil {
			continue
		}
		names = append(names, c.fullName)

		if permission, ok := t.optionPermission(c); ok && user.CanRun(permission) {
			names = append(names, permission)
		}
	}
	return names
}

// optionPermission returns the permission for a command's privileged option, such as "sem.delete|force". It returns
// false if there is no such option, or if the option needs the permission of another command.
func (t *Table) optionPermission(c *Spec) (string, bool) {
	if c.privileged == nil || t.byName[c.privileged.permission] != nil {
		return "", false
	}
	return c.privileged.permission, true
}
