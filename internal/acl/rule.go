package acl

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

var errSyntax = errors.New("syntax error")

// Permission is something that a rule can allow: a command ("ping"), a subcommand ("client|kill") or an option
// ("sem.delete|force").
type Permission struct {
	Name       string
	Categories []string // such as "@read"
	// Option marks a permission that, unlike a subcommand, is not granted along with its command.
	Option bool
}

// apply applies a rule, which must not be empty.
func (u *User) apply(rule string, permissions []Permission) error {
	if u.applyKeyword(strings.ToLower(rule)) {
		return nil
	}

	op := rule[0]
	arg := rule[1:]
	switch op {
	case '>', '<':
		if arg == "" {
			return errors.New("empty password")
		}
		return u.setPassword(Hash(arg), op == '>')
	case '#', '!':
		hash, err := hex.DecodeString(arg)
		if err != nil || len(hash) != len(PasswordHash{}) {
			return errors.New("expected a SHA-256 hash of 64 hexadecimal digits")
		}
		return u.setPassword(PasswordHash(hash), op == '#')
	case '~', '%':
		return u.allowPattern(rule)
	case '+', '-':
		return u.setCommands(strings.ToLower(arg), op == '+', permissions)
	case '&':
		return nil // a channel pattern; nothing is ever published
	case '(':
		return errors.New("selectors are not supported")
	}
	return errSyntax
}

// applyKeyword applies a rule without an argument. It returns false for other rules.
func (u *User) applyKeyword(rule string) bool {
	switch rule {
	case "on", "off":
		u.enabled = rule == "on"
	case "nopass", "resetpass":
		u.noPass = rule == "nopass"
		u.passwords = nil
	case "allkeys", "~*":
		u.allKeys = true
		u.keys = nil
	case "resetkeys":
		u.allKeys = false
		u.keys = nil
	case "allcommands", "+@all":
		u.allCommands = true
		u.commands = nil
	case "nocommands", "-@all":
		u.allCommands = false
		u.commands = nil
	case "reset":
		*u = User{Name: u.Name}
	case "allchannels", "resetchannels", "sanitize-payload", "skip-sanitize-payload", "clearselectors":
		// Accepted because Redis writes them to its ACL files.
	case "alldbs":
		// Valkey writes this for every user. Its rules that restrict the databases stay errors, because nothing would
		// enforce them.
	default:
		return false
	}
	return true
}

// setPassword adds or removes a password.
func (u *User) setPassword(hash PasswordHash, add bool) error {
	switch {
	case add:
		u.noPass = false
		u.passwords = append(u.passwords, hash)
	case slices.Contains(u.passwords, hash):
		u.passwords = slices.DeleteFunc(u.passwords, func(p PasswordHash) bool { return p == hash })
	default:
		return errors.New("no such password")
	}
	return nil
}

// allowPattern applies a rule for keys, such as "%R~cache-*", or for groups, such as "%G~acme*".
func (u *User) allowPattern(rule string) error {
	prefix, pattern, ok := strings.Cut(rule, "~")
	if !ok {
		return errSyntax
	}
	if len(pattern) > glob.MaxPattern {
		return fmt.Errorf("pattern is longer than %d bytes", glob.MaxPattern)
	}

	switch strings.ToUpper(prefix) {
	case "", "%RW", "%WR":
		return u.allowKeys(pattern, Read|Write)
	case "%R":
		return u.allowKeys(pattern, Read)
	case "%W":
		return u.allowKeys(pattern, Write)
	case "%G":
		u.groups += semaphore.GroupPatterns(pattern + " ") // a rule contains no space
		return nil
	}
	return errSyntax
}

func (u *User) allowKeys(pattern string, access Access) error {
	if u.allKeys {
		return errors.New("all keys are already allowed; remove ~* or add resetkeys")
	}
	u.keys = append(u.keys, keyRule{pattern: glob.Compile(pattern), matchesAll: pattern == "*", access: access})
	return nil
}

// setCommands allows or denies a category, or a command and its subcommands.
func (u *User) setCommands(name string, allow bool, permissions []Permission) error {
	if u.commands == nil {
		u.commands = map[string]bool{}
	}

	found := false
	for _, p := range permissions {
		// A rule for a command also covers its subcommands. Its privileged options are covered only by a denial:
		// -sem.delete denies "sem.delete|force", but +sem.delete does not allow it.
		inherits := strings.HasPrefix(p.Name, name+"|")
		if allow && p.Option {
			inherits = false
		}

		if p.Name == name || inherits || slices.Contains(p.Categories, name) {
			u.commands[p.Name] = allow
			found = true
		}
	}
	if !found {
		return errors.New("unknown command or category")
	}
	return nil
}
