package main

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	got, err := parse("wait\tok\twhat was\tseen")
	if want := (outcome{"wait", "ok", "what was\tseen"}); err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	for _, line := range []string{"", "wait", "wait\tok", "wait\tfine\t"} {
		if got, err := parse(line); err == nil {
			t.Errorf("line %q: got %q, want an error", line, got)
		}
	}
}

func TestMissingSteps(t *testing.T) {
	var all []outcome
	for _, step := range steps() {
		all = append(all, outcome{step, "ok", ""})
	}
	if err := missing(all); err != nil {
		t.Errorf("all steps: got %v, want no error", err)
	}
	if err := missing(all[1:]); err == nil || !strings.Contains(err.Error(), "want connect2") {
		t.Errorf("without the first: got %v, want an error that names it", err)
	}
}

func TestPrintTable(t *testing.T) {
	fine := result{client: "a", mode: "one", seen: []outcome{{"wait", "ok", ""}, {"tls", "n/a", "too old"}}}
	same := result{client: "java/a", mode: "two", seen: fine.seen}
	step := result{client: "b", mode: "one", seen: []outcome{{"wait", "failed", "no\x1bpermit"}}}
	scenario := result{client: "c", mode: "one", failure: missing(nil)}
	for name, c := range map[string]struct {
		results []result
		good    bool
		says    string
	}{
		"all is fine":       {[]result{fine, same}, true, "a tls (one, two): n/a: too old"},
		"a step failed":     {[]result{fine, step}, false, "b wait (one): failed: no.permit"},
		"a scenario failed": {[]result{fine, scenario}, false, "c (one): failed: the steps"},
		"nothing was run":   {nil, true, "client"},
	} {
		var out strings.Builder
		if good := printTable(&out, c.results); good != c.good || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: got %v and %q, want %v and %q", name, good, out.String(), c.good, c.says)
		}
	}
}
