package docs

import (
	"cmp"
	"errors"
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
			if err := resolve(target, heading); err != nil {
				t.Errorf("%s: broken link %s: %v", document, address, err)
				continue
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

// TestReferencesResolve checks the pages and headings that are named outside of relative links, as in the chart, the
// alerts, error messages and comments.
func TestReferencesResolve(t *testing.T) {
	forms, err := filepath.Glob(root + ".github/ISSUE_TEMPLATE/*")
	if err != nil {
		t.Fatal(err)
	}
	files := forms
	for _, path := range repositoryFiles(t) {
		files = append(files, root+path)
	}

	found := 0
	for _, file := range files {
		for _, r := range references(readFile(t, file)) {
			found++
			if err := resolve(root+r.page, r.anchor); err != nil {
				t.Errorf("%s: broken reference %s: %v", file, r.text, err)
			}
		}
	}
	if found < 50 {
		t.Errorf("found %d references, want at least 50; check the pattern", found)
	}
}

func TestReferenceForms(t *testing.T) {
	const page = "docs/README.md"
	for text, anchor := range map[string]string{
		`// docs/README.md lists them.`:                 "",
		`os.ReadFile("../../docs/README.md")`:           "",
		`runbook_url: ` + sourceURL + page + `#guides`:  "guides",
		`# See "Guides" in docs/README.md.`:             "guides",
		`fail "see \"Guides\" in docs/README.md"`:       "guides",
		`// docs/README.md, "Guides", lists the pages.`: "guides",
	} {
		got := references(text)
		if len(got) != 1 || got[0].page != page || got[0].anchor != anchor {
			t.Errorf("references(%q) = %+v, want the page %s and the anchor %q", text, got, page, anchor)
		}
	}
}

const sourceURL = "https://github.com/semserver/semserver/blob/main/"

// referencePattern matches a URL, or the path of a page from the repository's root. Its heading is an anchor, or stands
// in quotes before or after it.
var referencePattern = regexp.MustCompile(`(?:"(?P<before>[^"\\\n]+)\\?" in )?` +
	`(?P<page>(?:https://|\b(?:docs|sdk|cluster)/)[\w./-]+\.md)` +
	`(?:#(?P<anchor>[\w-]+)|, "(?P<after>[A-Z][^"\n]+)")?`)

// reference names a page, and perhaps one of its headings.
type reference struct {
	text   string // as it is written
	page   string // from the repository's root
	anchor string
}

func references(text string) []reference {
	var all []reference
	for line := range strings.Lines(text) {
		if !strings.Contains(line, ".md") { // spares the pattern nearly all lines of the repository
			continue
		}
		for _, match := range referencePattern.FindAllStringSubmatch(line, -1) {
			part := func(name string) string { return match[referencePattern.SubexpIndex(name)] }
			page := strings.TrimPrefix(part("page"), sourceURL)
			if strings.Contains(page, "://") { // another project's
				continue
			}
			all = append(all, reference{
				text:   match[0],
				page:   page,
				anchor: anchorOf(cmp.Or(part("anchor"), part("before"), part("after"))),
			})
		}
	}
	return all
}

// resolve checks that a file or folder exists, and has a heading with this anchor, unless that is empty.
func resolve(path, anchor string) error {
	if anchor == "" {
		_, err := os.Stat(path)
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !slices.Contains(anchors(string(text)), anchor) {
		return errors.New("no such heading")
	}
	return nil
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
		all = append(all, anchorOf(heading))
	}
	return all
}

func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}
