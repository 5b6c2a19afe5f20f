package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// section is one client's part of docs/reference/clients.md.
type section struct {
	client, title string
}

// sections lists the clients in page order.
func sections() []section {
	return []section{
		{"go/goredis", "Go: go-redis"},
		{"go/rueidis", "Go: rueidis"},
		{"redispy", "Python: redis-py"},
		{"redispyaio", "Python: redis-py with asyncio"},
		{"ioredis", "Node.js: ioredis"},
		{"noderedis", "Node.js: node-redis"},
		{"jedis", "Java: Jedis"},
		{"lettuce", "Java: Lettuce"},
		{"redisson", "Java: Redisson"},
		{"redisrs", "Rust: redis-rs"},
		{"hiredis", "C: hiredis"},
		{"phpredis", "PHP: phpredis"},
		{"rediscli", "Shell: redis-cli"},
	}
}

// languages maps file extensions to Markdown language tags.
func languages() map[string]string {
	return map[string]string{
		".go": "go", ".py": "python", ".js": "js", ".java": "java", ".rs": "rust", ".c": "c", ".php": "php", ".sh": "sh",
	}
}

// snippets lists the snippet names and their captions in page order.
func snippets() []struct{ name, what string } {
	return []struct{ name, what string }{
		{"acquire", "Acquire without waiting:"},
		{"wait", "Wait for a permit:"},
		{"renew", "Renew while the job runs:"},
		{"release", "Release:"},
	}
}

const (
	opening = "doc: begin "
	closing = "doc: end"
)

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

// document renders docs/reference/clients.md, given the repository root.
func document(root string) (string, error) {
	intro, err := os.ReadFile(filepath.Join(root, folder, "intro.md"))
	if err != nil {
		return "", fmt.Errorf("read the introduction: %w", err)
	}
	text := string(intro)
	for _, s := range sections() {
		dir := filepath.Join(root, folder, s.client)
		notes, err := os.ReadFile(filepath.Join(dir, "notes.md"))
		if err != nil {
			return "", fmt.Errorf("describe %s: %w", s.client, err)
		}
		code, err := renderSnippets(dir)
		if err != nil {
			return "", fmt.Errorf("describe %s: %w", s.client, err)
		}
		// The first paragraph of the notes goes before the snippets.
		first, rest, _ := strings.Cut(string(notes), "\n\n")
		text += fmt.Sprintf("\n## %s\n\n%s\n\n%s\n%s", s.title, first, code, rest)
	}
	return text, nil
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
		if found[s.name] == "" {
			err = errors.Join(err, fmt.Errorf("no snippet %q", s.name))
		}
		pieces = append(pieces, fmt.Sprintf("%s\n\n```%s\n%s```\n", s.what, language, found[s.name]))
	}
	return strings.Join(pieces, "\n"), err
}

// writeDocument brings docs/reference/clients.md up to date.
func writeDocument(root string) error {
	text, err := document(root)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(root, "docs", "reference", "clients.md"), []byte(text), 0o644); err != nil {
		return fmt.Errorf("write the document: %w", err)
	}
	return nil
}
