package acl

import (
	"crypto/sha256"
	"crypto/subtle"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// PasswordHash is the SHA-256 hash of a password.
type PasswordHash [sha256.Size]byte

// Hash returns the hash of a password.
func Hash(password string) PasswordHash { return sha256.Sum256([]byte(password)) }

// Access is a set of operations on a key.
type Access uint8

// The operations on a key.
const (
	Read Access = 1 << iota
	Write
)

// User is an account and its permissions. The zero User is disabled and has no permissions.
type User struct {
	Name string

	enabled   bool
	noPass    bool // accept any password
	passwords []PasswordHash

	allCommands bool            // the default for permissions that are not in commands
	commands    map[string]bool // whether a permission is allowed, by Permission.Name
	allKeys     bool
	keys        []keyRule
	groups      semaphore.GroupPatterns
}

type keyRule struct {
	pattern    *glob.Glob
	matchesAll bool // the pattern is "*"
	access     Access
}

// AllowsAnonymous reports whether the user is enabled and needs no password.
func (u *User) AllowsAnonymous() bool { return u.enabled && u.noPass }

// CanRun reports whether the user has the [Permission] with this name.
func (u *User) CanRun(name string) bool {
	if len(u.commands) == 0 { // fast path for servers without an ACL file
		return u.allCommands
	}
	if allowed, ok := u.commands[name]; ok {
		return allowed
	}
	return u.allCommands
}

// CanAccessKey reports whether the user has the given access to key.
func (u *User) CanAccessKey(key []byte, access Access) bool {
	for _, rule := range u.keys {
		if rule.access&access == access && rule.pattern.MatchBytes(key) {
			return true
		}
	}
	return u.allKeys
}

// CanAccessAllKeys reports whether the user has the given access to every key, by a rule with the pattern "*".
func (u *User) CanAccessAllKeys(access Access) bool {
	for _, rule := range u.keys {
		if rule.access&access == access && rule.matchesAll {
			return true
		}
	}
	return u.allKeys
}

// HasGroupRules reports whether the user is restricted to certain groups.
func (u *User) HasGroupRules() bool { return u.groups != "" }

// Groups returns the groups that the user may use.
func (u *User) Groups() semaphore.GroupPatterns { return u.groups }

// CanNameGroup reports whether the user may acquire permits for a group, pause it, or override its settings. A user
// without group rules may name any group.
func (u *User) CanNameGroup(group string) bool {
	return glob.AllowsGroup(u.groups, group)
}

// accepts checks a password. Its running time depends only on the number of passwords.
func (u *User) accepts(password PasswordHash) bool {
	match := 0
	for _, p := range u.passwords {
		match |= subtle.ConstantTimeCompare(p[:], password[:])
	}
	return u.enabled && (u.noPass || match == 1)
}
