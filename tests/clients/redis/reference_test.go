package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite docs/reference/clients.md")

func TestReference(t *testing.T) {
	const page = "../../../docs/reference/clients.md"
	want, err := document()
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/reference/clients.md is out of date; run: go test ./tests/clients/redis -run TestReference -update")
	}
}

// languages maps file extensions to Markdown language tags.
func languages() map[string]string {
	return map[string]string{
		".go": "go", ".py": "python", ".js": "js", ".java": "java", ".rs": "rust", ".c": "c", ".php": "php", ".sh": "sh",
	}
}

// snippet is a piece of a client's code that the page shows.
type snippet struct {
	name     string
	caption  string
	optional bool
}

// snippets lists the snippets in page order.
func snippets() []snippet {
	return []snippet{
		{name: "connect", caption: "Connect, and send commands:", optional: true},
		{name: "acquire", caption: "Acquire without waiting:"},
		{name: "wait", caption: "Wait for a permit:"},
		{name: "renew", caption: "Renew while the job runs. Stop the job if the reply is 0, or " +
			"[if no renewal succeeds in time](#when-the-job-must-stop):"},
		{name: "release", caption: "Release:"},
		{name: "startup", caption: "At start-up, take a permit, load the cache, and release the permit:", optional: true},
	}
}

const (
	opening = "doc: begin "
	closing = "doc: end"
)

// skipDirective keeps tests/docs from running a snippet. That suite runs only the blocks of intro.md.
const skipDirective = "<!-- test: skip " + folder + " runs it -->"

// extractSnippets returns the snippets in a source file by name.
func extractSnippets(source string) (map[string]string, error) {
	found := map[string]string{}
	var name string // of the open snippet, if any
	var lines []string
	for line := range strings.Lines(source) {
		_, begins, ok := strings.Cut(line, opening)
		switch {
		case ok && name != "":
			return nil, fmt.Errorf("%q begins within %q", strings.TrimSpace(begins), name)
		case ok:
			name = strings.TrimSpace(begins)
			lines = nil
		case name != "" && strings.Contains(line, closing):
			found[name] = dedent(lines)
			name = ""
		case name != "":
			lines = append(lines, line)
		}
	}
	if name != "" {
		return nil, fmt.Errorf("%q does not end", name)
	}
	return found, nil
}

// dedent removes the first line's indentation from all lines.
func dedent(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	first := lines[0][:len(lines[0])-len(strings.TrimLeft(lines[0], " \t"))]
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(strings.TrimPrefix(line, first))
	}
	return text.String()
}

// document renders docs/reference/clients.md.
func document() (string, error) {
	intro, err := os.ReadFile("intro.md")
	if err != nil {
		return "", fmt.Errorf("read the introduction: %w", err)
	}
	text := string(intro) + renderSchedule()
	for _, c := range clients() {
		if c.noSection {
			continue
		}
		notes, err := os.ReadFile(filepath.Join(c.dir, "notes.md"))
		if err != nil {
			return "", fmt.Errorf("describe %s: %w", c.name, err)
		}
		code, err := renderSnippets(c.dir)
		if err != nil {
			return "", fmt.Errorf("describe %s: %w", c.name, err)
		}
		// The first paragraph of the notes goes before the snippets.
		first, rest, _ := strings.Cut(string(notes), "\n\n")
		text += fmt.Sprintf("\n## %s\n\n%s\n\n%s\n%s", c.title(), first, code, rest)
	}
	return text, nil
}

// renderSchedule renders the section that says when each client is tested.
func renderSchedule() string {
	var always, nightly []string
	for _, c := range clients() {
		if c.nightly {
			nightly = append(nightly, c.name)
		} else {
			always = append(always, c.name)
		}
	}

	const section = `
## Tested clients

The snippets below are taken from tests that run on one node, on three nodes and in Redis mode.

- **In the regular suite:** %s.
- **Only in the nightly suite:** %s.
`
	return fmt.Sprintf(section, strings.Join(always, ", "), strings.Join(nightly, ", "))
}

// renderSnippets renders the snippets of one client.
func renderSnippets(dir string) (string, error) {
	found := map[string]string{}
	language := ""
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		kind, ok := languages()[filepath.Ext(path)]
		if err != nil || !ok {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		pieces, err := extractSnippets(string(source))
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for name, piece := range pieces {
			found[name] = piece
			language = kind
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	var pieces []string
	for _, s := range snippets() {
		if found[s.name] == "" && s.optional {
			continue
		}
		if found[s.name] == "" {
			err = errors.Join(err, fmt.Errorf("no snippet %q", s.name))
		}
		pieces = append(pieces, fmt.Sprintf("%s\n\n%s\n\n```%s\n%s```\n", s.caption, skipDirective, language, found[s.name]))
	}
	return strings.Join(pieces, "\n"), err
}
