package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// TestMarkdownLinksResolve checks that relative links point to existing files and headings. A link that is
// named after a test must point to the file of that test.
func TestMarkdownLinksResolve(t *testing.T) {
	link := regexp.MustCompile(`(?:\[(Test\w+))?\]\(([^)\s]+)\)`)
	codeBlock := regexp.MustCompile("(?ms)^```.*?^```") // a call of a generic function looks like a link
	links := 0
	for _, document := range markdownFiles(t) {
		prose := codeBlock.ReplaceAllString(readFile(t, document), "")
		for _, match := range link.FindAllStringSubmatch(prose, -1) {
			test, address := match[1], match[2]
			if strings.Contains(address, "://") {
				continue
			}
			links++
			file, heading, _ := strings.Cut(address, "#")
			target := document
			if file != "" {
				target = filepath.Join(filepath.Dir(document), file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: broken link %s: no such file", document, address)
				continue
			}
			if heading != "" && !slices.Contains(anchors(readFile(t, target)), heading) {
				t.Errorf("%s: broken link %s: no such heading", document, address)
			}
			if test != "" && !strings.Contains(readFile(t, target), "func "+test+"(") {
				t.Errorf("%s: broken link %s: no test %s", document, address, test)
			}
		}
	}
	if links < 50 {
		t.Errorf("found %d links, want at least 50; check the link pattern", links)
	}
}

// markdownFiles returns the paths of the repository's Markdown files.
func markdownFiles(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, path := range repositoryFiles(t) {
		if strings.HasSuffix(path, ".md") {
			all = append(all, root+path)
		}
	}
	return all
}

// anchors returns the anchors that GitHub generates for the headings in text.
func anchors(text string) []string {
	var all []string
	for line := range strings.Lines(text) {
		hashes, heading, _ := strings.Cut(strings.TrimSpace(line), " ")
		if hashes == "" || strings.Trim(hashes, "#") != "" {
			continue
		}
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, heading))
	}
	return all
}
