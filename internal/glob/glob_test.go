package glob

import (
	"strings"
	"testing"
)

func TestGlob(t *testing.T) {
	for _, c := range []struct {
		pattern, text string
		want          bool
	}{
		{"", "", true}, {"", "a", false}, {"a", "", false}, {"*", "", true}, {"*", "abc", true},
		{"a*c", "abbc", true}, {"a*c", "ac", true}, {"a*c", "abcd", false}, {"**a**", "xay", true},
		{"h?llo", "hello", true}, {"h?llo", "hllo", false}, {"h[ae]llo", "hallo", true}, {"h[ae]llo", "hillo", false},
		{"h[^e]llo", "hallo", true}, {"h[^e]llo", "hello", false}, {"h[a-c]llo", "hbllo", true}, {"h[c-a]llo", "hbllo", true},
		{"h[a-c]llo", "hdllo", false}, {`h\*llo`, "h*llo", true}, {`h\*llo`, "hello", false}, {`[\]]`, "]", true},
		{"[", "x", false}, {"[a", "a", true}, {`a\`, `a\`, true}, {"a[^", "ab", true},
		{"db:*:export", "db:7:export", true}, {"*\xff?", "\x00\xff\r", true}, {"*.b", "a.b.c", false},
		{strings.Repeat("a", 200), strings.Repeat("a", 200), true}, {strings.Repeat("?", 63) + "*" + "b", strings.Repeat("a", 100) + "b", true},
		{strings.Repeat("a", 64) + "*", strings.Repeat("a", 64), true}, {strings.Repeat("a", 64) + "*", strings.Repeat("a", 63), false},
	} {
		if got := Compile(c.pattern).Match(c.text); got != c.want {
			t.Errorf("%.60q matches %.60q: got %v, want %v", c.pattern, c.text, got, c.want)
		}
	}
}

// A matcher that backtracks at every star would never finish.
func TestGlobDoesNotTakeExponentialTime(t *testing.T) {
	pattern := Compile(strings.Repeat("*a", MaxPattern/2))
	if pattern.Match(strings.Repeat("a", 1023) + "b") {
		t.Fatal("got a match, want none")
	}
}

// An ACL file can contain many patterns.
func TestCharacterClassNeedsFewAllocations(t *testing.T) {
	for _, pattern := range []string{"?x", "[^a]x", "[a-z]x"} {
		if got := testing.AllocsPerRun(10, func() { Compile(pattern) }); got > 3 {
			t.Errorf("%s: got %v allocations, want 3", pattern, got)
		}
	}
}

// naive is the reference implementation.
func naive(p, s string) bool {
	if p == "" {
		return s == ""
	}
	switch p[0] {
	case '*':
		return naive(p[1:], s) || (s != "" && naive(p, s[1:]))
	case '?':
		return s != "" && naive(p[1:], s[1:])
	}
	return s != "" && p[0] == s[0] && naive(p[1:], s[1:])
}

func FuzzGlob(f *testing.F) {
	f.Add("a*b?", "aXbY")
	f.Add("**", "")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		if len(pattern) > MaxPattern || len(text) > 1024 {
			return
		}
		got := Compile(pattern).Match(text)
		if len(pattern) > 10 || len(text) > 10 || strings.ContainsAny(pattern, `[\`) {
			return
		}
		if want := naive(pattern, text); got != want {
			t.Errorf("%q matches %q: got %v, want %v", pattern, text, got, want)
		}
	})
}
