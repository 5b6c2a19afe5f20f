package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

var update = flag.Bool("update", false, "rewrite docs/reference/configuration.md and the schema of the Helm chart")

func TestReference(t *testing.T) {
	const path = "../../docs/reference/configuration.md"
	const marker = "<!-- Generated from here on by: go test ./cmd/semserver -run TestReference -update -->\n"
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(got), marker)
	if want := intro + marker + flagTables(); *update {
		equal(t, "write", os.WriteFile(path, []byte(want), 0o644), nil)
	} else if string(got) != want {
		t.Errorf("%s is out of date; run this test with -update", path)
	}
	example := regexp.MustCompile("(?s)```yaml(.*?)```").FindStringSubmatch(intro)[1]
	mustLoad(t, "--password-file="+writeFile(t, "secret")+" --config="+writeFile(t, example))
}

func flagTables() string {
	var b strings.Builder
	code := regexp.MustCompile(`--[a-z-]+|\S+:/\S*[^\s,;]`) // flags and URLs
	for _, section := range defaultConfig().flags() {
		fmt.Fprintf(&b, "\n## %s\n\n| Flag | Default | Description |\n|---|---|---|\n", section.Name())
		section.VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			placeholder, usage := pflag.UnquoteUsage(f)
			name, value := strings.TrimSpace(f.Name+" "+strings.ReplaceAll(placeholder, "|", `\|`)), ""
			if placeholder != "" && f.DefValue != "" {
				value = "`" + f.DefValue + "`"
			}
			fmt.Fprintf(&b, "| `--%s` | %s | %s |\n", name, value, code.ReplaceAllString(usage, "`$0`"))
		})
	}
	return b.String()
}

// Two flags that write to the same field are a copy-and-paste mistake.
func TestEachFlagSetsItsOwnField(t *testing.T) {
	setBy := map[string]string{}
	c := defaultConfig()
	defaults := *c
	for _, section := range c.flags() {
		section.VisitAll(func(f *pflag.Flag) {
			*c = defaults
			for _, v := range append([]string{"7", "7s", "a:7", "a=7", "true"}, strings.Split(f.Value.Type(), "|")...) {
				if v != f.DefValue && f.Value.Set(v) == nil {
					break
				}
			}
			state := fmt.Sprintf("%#v", *c)
			if other := setBy[state]; other != "" || state == fmt.Sprintf("%#v", defaults) {
				t.Errorf("--%s has no effect, or the same as --%s", f.Name, other)
			}
			setBy[state] = f.Name
		})
	}
}
