package acl

import (
	"strings"
	"testing"
)

var permissions = []Permission{
	{Name: "get", Categories: []string{"@read"}},
	{Name: "set", Categories: []string{"@write"}},
	{Name: "set|force", Categories: []string{"@admin"}, Option: true},
	{Name: "client"},
	{Name: "client|id", Categories: []string{"@connection"}},
	{Name: "client|kill", Categories: []string{"@admin"}},
	{Name: "clients"},
}

func parse(t *testing.T, text string) *Users {
	t.Helper()
	users, err := Parse("f", text, permissions)
	if err != nil {
		t.Fatal(err)
	}
	return users
}

func TestDefaultUserIsDisabledUnlessDefined(t *testing.T) {
	users := parse(t, "# comment\n\n  \t\r\nuser a on nopass &* resetchannels\r\n")
	if users.Default.AllowsAnonymous() || users.Default.CanRun("get") || users.Len() != 2 {
		t.Errorf("got %+v among %d users, want a disabled user among 2", users.Default, users.Len())
	}
}

func TestByteOrderMarkIsSkipped(t *testing.T) {
	users := parse(t, "\ufeff# comment\r\n\ufeffuser a on >secret\r\n")
	if users.Authenticate("a", Hash("secret")) == nil {
		t.Error("the user cannot log in")
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"# comment\n":           "f: no users defined",
		"\nuser":                `f:2: expected "user NAME RULE..."`,
		"user a on\nuser a on":  `f:2: duplicate user "a"`,
		"\xff\xfeu\x00s\x00":    "f: the file is UTF-16",
		"user a\x00 on":         "NUL byte",
		"user a +nosuch":        `f:1: user "a": rule "+nosuch": unknown command or category`,
		"user a -client|nosuch": "unknown command",
		"user a +":              "unknown command",
		"user a (~a +get)":      "selectors are not supported",
		"user a resetdbs":       "syntax error",
		"user a secret":         `rule "s...": syntax error`,
		"user a <secret":        `rule "<...": no such password`,
		"user a %X~a":           "syntax error",
		"user a %Ra":            "syntax error",
		"user a #abc":           "SHA-256",
		"user a >":              "empty password",
		"user a ~* ~b":          "all keys are already allowed",

		"user a" + strings.Repeat(" on", 1001): "more than 1000 rules",
		"user a ~" + strings.Repeat("x", 1025): "longer than 1024 bytes",
	} {
		if _, err := Parse("f", text, permissions); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("user a on >p ~a* %R~b &c +@all -client|id")
	f.Add("user a nopass resetpass allkeys allchannels\nuser default (x) #12 !12 <p %W~ +@read")
	f.Fuzz(func(t *testing.T, text string) {
		if users, err := Parse("f", text, permissions); err == nil && users.Default == nil {
			t.Error("no default user")
		}
	})
}
