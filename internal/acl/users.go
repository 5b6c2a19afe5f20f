package acl

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

const (
	defaultName = "default"
	metricsName = "metrics"
	// maxRules limits the rules of a user, because every request is checked against each key pattern.
	maxRules = 1000
)

// Users is an immutable set of users.
type Users struct {
	// Default is the user of clients that have not logged in. It is never nil.
	Default *User
	byName  map[string]*User
}

// Passwords are the logins of a server without an ACL file. An empty one is not set.
type Passwords struct {
	Default string // of the default user, who has all permissions; if it is empty, none is required
	Old     string // also accepted for the default user
	Metrics string // of the user "metrics", who can only run SEM.INFO and SEM.GROUPS
}

// FromPasswords returns the users that p describes.
func FromPasswords(p Passwords) *Users {
	u := &User{
		Name:        defaultName,
		enabled:     true,
		noPass:      p.Default == "",
		passwords:   []PasswordHash{Hash(p.Default)},
		allCommands: true,
		allKeys:     true,
	}
	if p.Old != "" {
		u.passwords = append(u.passwords, Hash(p.Old))
	}

	byName := map[string]*User{defaultName: u}
	if p.Metrics != "" {
		byName[metricsName] = &User{
			Name:      metricsName,
			enabled:   true,
			passwords: []PasswordHash{Hash(p.Metrics)},
			commands:  map[string]bool{"sem.info": true, "sem.groups": true},
			allKeys:   true,
		}
	}
	return &Users{Default: u, byName: byName}
}

// Parse parses lines of the form "user NAME RULE...". It skips blank lines and lines that start with #. Errors
// start with filename and the line number. A file without users is an error, because it is probably truncated.
func Parse(filename, text string, permissions []Permission) (*Users, error) {
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") {
		return nil, fmt.Errorf("%s: the file is UTF-16; save it as UTF-8", filename)
	}

	byName := map[string]*User{}
	for i, line := range strings.Split(text, "\n") {
		// Files that were joined can have a byte order mark on any line.
		words := strings.Fields(strings.TrimPrefix(line, "\ufeff"))
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		u, err := parseUser(words, permissions)
		if err == nil && byName[u.Name] != nil {
			err = fmt.Errorf("duplicate user %.64q", u.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", filename, i+1, err)
		}
		byName[u.Name] = u
	}
	if len(byName) == 0 {
		return nil, fmt.Errorf("%s: no users defined", filename)
	}

	// A file that does not mention the default user disables it.
	if byName[defaultName] == nil {
		byName[defaultName] = &User{Name: defaultName}
	}
	return &Users{Default: byName[defaultName], byName: byName}, nil
}

func parseUser(words []string, permissions []Permission) (*User, error) {
	if words[0] != "user" || len(words) < 2 {
		return nil, errors.New(`expected "user NAME RULE..."`)
	}
	u := &User{Name: words[1]}
	rules := words[2:]

	if strings.ContainsRune(u.Name, 0) {
		return nil, errors.New("user name contains a NUL byte")
	}
	if len(rules) > maxRules {
		return nil, fmt.Errorf("user %.64q has more than %d rules", u.Name, maxRules)
	}
	for _, rule := range rules {
		if err := u.apply(rule, permissions); err != nil {
			return nil, fmt.Errorf("user %.64q: rule %.64q: %w", u.Name, redact(rule), err)
		}
	}
	return u, nil
}

// redact returns a rule as it may appear in an error. Errors are logged, so it keeps only the first byte of a rule
// that could be a password.
func redact(rule string) string {
	switch rule[0] {
	case '+', '-', '~', '%', '(':
		return rule
	}
	return rule[:1] + "..."
}

// Len returns the number of users, including the default user.
func (u *Users) Len() int { return len(u.byName) }

// Enabled returns the number of users that are on.
func (u *Users) Enabled() int {
	n := 0
	for _, user := range u.byName {
		if user.enabled {
			n++
		}
	}
	return n
}

// Find returns the user with this name, or nil.
func (u *Users) Find(name string) *User { return u.byName[name] }

// Authenticate returns the enabled user with this name and password, or nil.
func (u *Users) Authenticate(name string, password PasswordHash) *User {
	// Check a password for unknown users too, so that timing does not reveal which names exist.
	user := cmp.Or(u.byName[name], &User{passwords: make([]PasswordHash, 1)})
	if !user.accepts(password) {
		return nil
	}
	return user
}
