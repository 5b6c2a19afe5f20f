package acl

import (
	"strings"
	"testing"
)

func allowed(u *User) string {
	var names []string
	for _, c := range permissions {
		if u.CanRun(c.Name) {
			names = append(names, c.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestCommandRules(t *testing.T) {
	for _, c := range []struct{ rules, want string }{
		{"", ""},
		{"+@all", "get set set|force client client|id client|kill clients"},
		{"allcommands -@admin", "get set client client|id clients"},
		{"+client", "client client|id client|kill"},
		{"+client -client|kill", "client client|id"},
		{"-client|kill +client", "client client|id client|kill"},
		{"+CLIENT|ID", "client|id"},
		{"+@read +set -@read", "set"},
		{"+@read +@read", "get"},
		{"+get nocommands +set", "set"},
		{"+set|force", "set|force"},
		{"+set|force +set", "set set|force"},
		{"+set|force -set +set", "set"},
		{"+@all -set|force +set", "get set client client|id client|kill clients"},
		{"+@all reset", ""},
		{"sanitize-payload resetchannels alldbs -@all +get", "get"},
	} {
		u := parse(t, "user a "+c.rules).Find("a")
		if got := allowed(u); got != c.want {
			t.Errorf("%s: got %q, want %q", c.rules, got, c.want)
		}
	}
}

func TestKeyRules(t *testing.T) {
	for _, c := range []struct{ rules, key, want string }{
		{"", "k", ""},
		{"~*", "k", "read write"},
		{"allkeys", "", "read write"},
		{"%RW~*", "k", "read write"},
		{"~a*", "a", "read write"},
		{"~a*", "b", ""},
		{"~a", "ab", ""},
		{"%R~a*", "ab", "read"},
		{"%W~a*", "ab", "write"},
		{"%R~a* %W~a*", "ab", "read write"},
		{"%R~a* %W~ab", "ab", "read write"},
		{"~a* resetkeys ~b", "a", ""},
		{"~?[xy]*z", "axz", "read write"},
	} {
		u := parse(t, "user a "+c.rules).Find("a")
		var got []string
		if u.CanAccessKey([]byte(c.key), Read) {
			got = append(got, "read")
		}
		if u.CanAccessKey([]byte(c.key), Write) {
			got = append(got, "write")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s on %q: got %q, want %q", c.rules, c.key, got, c.want)
		}
	}
}

func TestPasswordRules(t *testing.T) {
	const hash = "#9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" // of "test"
	for _, c := range []struct {
		rules, password string
		want            bool
	}{
		{"on >test", "test", true},
		{"on >test", "tes", false},
		{"on >test", "", false},
		{">test", "test", false},
		{"on " + hash, "test", true},
		{"on " + hash, hash[1:], false},
		{"on >one >test", "one", true},
		{"on >one >test <one", "one", false},
		{"on >one >test <one", "test", true},
		{"on >test !" + hash[1:], "test", false},
		{"on", "", false},
		{"on nopass", "whatever", true},
		{"nopass", "whatever", false},
		{"on nopass >test", "whatever", false},
		{"on >test nopass", "whatever", true},
		{"on >test resetpass", "test", false},
		{"on >test off on", "test", true},
	} {
		users := parse(t, "user a "+c.rules)
		if got := users.Authenticate("a", Hash(c.password)) != nil; got != c.want {
			t.Errorf("%s, with %q: got %v, want %v", c.rules, c.password, got, c.want)
		}
		if users.Authenticate("unknown", Hash(c.password)) != nil {
			t.Errorf("%q authenticates an unknown user", c.password)
		}
	}
}

func TestGroupRules(t *testing.T) {
	for _, c := range []struct {
		rules, group string
		want         bool
	}{
		{"", "any", true},
		{"%G~acme*", "acme:batch", true},
		{"%G~acme*", "", false},
		{"~* %G~acme* allkeys", "other", false},
		{"%G~a %g~b", "b", true},
		{"%G~a %G~", "", true},
		{"%G~*", "", true},
		{"%G~a reset", "b", true},
	} {
		if got := parse(t, "user a "+c.rules).Find("a").CanNameGroup(c.group); got != c.want {
			t.Errorf("%s on %q: got %v, want %v", c.rules, c.group, got, c.want)
		}
	}
}
