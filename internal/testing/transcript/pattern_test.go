package transcript

import (
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/resp"
)

func TestMatch(t *testing.T) {
	for _, tt := range []struct {
		reply           any
		match, mismatch []string
	}{
		{[]any{"h", int64(49000)}, []string{"[h 49000]", "[$h ~50000]", "[* ...]"},
			[]string{"[h]", "[h 49000 0]", "[h ~48000]", "[h ~900000]", "[$x $x]", "(nil)"}},
		{resp.Map{"b", int64(2), "a", int64(1)}, []string{"{a 1 ...}", "{a 1 b 2}"}, []string{"{a 1}", "{a 2 ...}", "[b 2 a 1]"}},
		{resp.Error("NOSEM no such key"), []string{"-NOSEM", "-NOSEM no such"}, []string{"-NO", "*", "NOSEM"}},
		{resp.Simple("OK"), []string{"+OK"}, []string{"OK", `"OK"`}},
		{int64(-1), []string{"-1"}, []string{`"-1"`, "-10"}},
		{"0", []string{`"0"`}, []string{"0"}},
		{nil, []string{"(nil)"}, []string{"[]", "$x"}},
	} {
		for i, text := range slices.Concat(tt.match, tt.mismatch) {
			p, err := parsePattern(text)
			if got, want := (variables{}).match(p, tt.reply), i < len(tt.match); err != nil || got != want {
				t.Errorf("%s against %s: got %v, %v, want %v", text, format(tt.reply), got, err, want)
			}
		}
	}
}

func TestInvalidPatterns(t *testing.T) {
	for _, text := range []string{"", "[a", "[a}", "{a}", "a b"} {
		if _, err := parsePattern(text); err == nil {
			t.Errorf("%q: got no error", text)
		}
	}
}
