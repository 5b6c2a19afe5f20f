package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These pages are generated from the programs, and the tests of the programs keep them current.
const (
	semctlReference    = root + "docs/reference/semctl-reference.md"
	semserverReference = root + "docs/reference/configuration.md"
)

var (
	flagPattern = regexp.MustCompile(`--[a-z][a-z0-9-]*`)
	// codePattern matches a fenced block, an indented line, or the code inside a sentence.
	codePattern = regexp.MustCompile("(?ms)^ *```.*?```|^    [^\n]*|`[^`]+`")
	// callPattern matches one of our programs at the start of a command, and its arguments.
	callPattern = regexp.MustCompile("(?m)(?:^|[`$(|;&]|sudo| -- ) *(?:bin/)?(semctl|semserver) ([^`()|;&#\n]*)")
	// subcommandPattern matches the command in the arguments of semctl. A global flag and its value may precede it.
	subcommandPattern = regexp.MustCompile(`^(?:--\S+ \S+ +)*((?:node )?[a-z]+)(?: |$)`)
)

// foreignFlags belong to other programs, and appear in a sentence without the program's name.
var foreignFlags = []string{"--cacert", "--force-new-cluster", "--foreground", "--set", "--upgrade", "--values"}

// TestMarkdownNamesOnlyExistingFlags also covers sentences and tables, whose commands no test runs.
func TestMarkdownNamesOnlyExistingFlags(t *testing.T) {
	flags := flagsByCommand(t)
	anyFlag := slices.Clone(foreignFlags)
	for _, own := range flags {
		anyFlag = append(anyFlag, own...)
	}

	calls := 0
	for _, document := range markdownFiles(t) {
		if document == semctlReference {
			continue // its help texts have sentences that start with semctl
		}
		text := strings.ReplaceAll(readFile(t, document), "\\\n", "")
		for _, code := range codePattern.FindAllString(text, -1) {
			if strings.HasPrefix(code, "`--") {
				wantFlags(t, document, code, anyFlag)
			}
			for _, call := range callPattern.FindAllStringSubmatch(code, -1) {
				calls++
				command := call[1]
				arguments, _, _ := strings.Cut(call[2], " -- ") // the rest belongs to the job
				if match := subcommandPattern.FindStringSubmatch(arguments); match != nil && command == "semctl" {
					command += " " + match[1]
				}
				if flags[command] == nil {
					t.Errorf("%s: there is no command %q", document, command)
					continue
				}
				wantFlags(t, document, call[1]+" "+arguments, flags[command])
			}
		}
	}
	if calls == 0 {
		t.Error("no page calls semctl or semserver")
	}
}

// flagsByCommand returns the flags of "semserver", "semctl", "semctl run", "semctl node add" and so on.
func flagsByCommand(t *testing.T) map[string][]string {
	// A flag that starts a row of a table or a line of a help text, or is in a list of the flags that two commands
	// share. Elsewhere, the pages only mention flags.
	definition := regexp.MustCompile("(?m)(?:^\\| `|^  -., |^ {6}|\\): `|`, `)(" + flagPattern.String() + ")")
	defined := func(text string) []string {
		all := []string{"--help", "--version"}
		for _, match := range definition.FindAllStringSubmatch(text, -1) {
			all = append(all, match[1])
		}
		return all
	}

	flags := map[string][]string{"semserver": defined(readFile(t, semserverReference))}
	for _, section := range strings.Split(readFile(t, semctlReference), "\n## ")[1:] {
		command, help, _ := strings.Cut(section, "\n")
		flags[command] = append(defined(help), flags["semctl"]...) // the global flags are in the first section
	}
	flags["semctl completion"] = flags["semctl"] // cobra adds this command, and the page leaves it out
	return flags
}

func wantFlags(t *testing.T, document, code string, known []string) {
	t.Helper()
	for _, flag := range flagPattern.FindAllString(code, -1) {
		if !slices.Contains(known, flag) {
			t.Errorf("%s: there is no flag %s in: %s", document, flag, code)
		}
	}
}
