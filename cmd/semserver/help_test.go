package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// describedFlags returns the names of the flags that have an entry in a help text.
func describedFlags(help string) (names []string) {
	for _, match := range regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([a-z-]+)`).FindAllStringSubmatch(help, -1) {
		names = append(names, match[1])
	}
	return names
}

func TestHelpIsShort(t *testing.T) {
	const maxLines = 50
	help := shortHelp()

	equal(t, "flags", describedFlags(help), commonFlags())
	if lines := strings.Count(help, "\n"); lines > maxLines {
		t.Errorf("got %d lines, want at most %d", lines, maxLines)
	}
}

func TestHelpAllHasEveryFlagForUsers(t *testing.T) {
	var all []string
	for _, section := range defaultConfig().flags() {
		section.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				all = append(all, f.Name)
			}
		})
	}

	equal(t, "flags", describedFlags(fullHelp()), all)
}

// The tests of the documentation start three nodes with the command on the page.
func TestClusterExampleIsTheDocumentedOne(t *testing.T) {
	page, err := os.ReadFile("../../docs/operation/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^ +semserver --data-dir (.*\\\n)+.*`)

	example := strings.Fields(command.FindString(shortHelp()))
	if len(example) == 0 {
		t.Fatal("the help has no example of a cluster")
	}
	equal(t, "example", example, strings.Fields(command.FindString(string(page))))
}

func TestHelpShowsSwitchesWithoutAValue(t *testing.T) {
	if help := fullHelp(); !strings.Contains(help, "\n  -h, --help  ") || strings.Contains(help, "[=true|false]") {
		t.Errorf("got:\n%s", help)
	}
}
