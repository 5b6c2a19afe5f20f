package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../" // of the repository

// index links to every page of the documentation.
const index = "docs/README.md"

// testedElsewhere are the pages that this package does not run.
var testedElsewhere = []string{
	"docs/operation/runbooks.md",         // the drills in tests/deploy run it
	"docs/reference/clients.md",          // generated from the programs in tests/redisclients
	"docs/reference/semctl-reference.md", // generated from the help of semctl
}

// page is a Markdown file.
type page struct {
	path   string // from the repository's root
	blocks []block
}

// name is the name of the page's test: that of its file, or for a README that of its folder.
func (p page) name() string {
	path := strings.TrimSuffix(p.path, "/README.md")
	return strings.TrimSuffix(filepath.Base(path), ".md")
}

// block is a code block, or the command of a "run" directive.
type block struct {
	line       int    // in the file, from 1
	language   string // "sh" for all shell commands and sessions
	text       string
	directives map[string]string // maps the name of each directive to its argument
}

func (b block) has(directive string) bool {
	_, ok := b.directives[directive]
	return ok
}

var (
	directiveLine  = regexp.MustCompile(`^ *<!-- test: (\S+) *(.*?) *-->$`)
	fenceLine      = regexp.MustCompile("^( *)```(\\w*)")
	directiveNames = []string{"varies", "retry", "exits", "prints", "output", "then", "serves", "file", "compile", "covered", "skip"}
)

// parseBlocks returns the blocks of a Markdown text, in order.
func parseBlocks(text string) ([]block, error) {
	var blocks []block
	pending := map[string]string{} // directives for the next block
	lines := strings.Split(text, "\n")

	add := func(start int, language string, body []string, indent string) {
		var text strings.Builder
		for _, line := range body {
			text.WriteString(strings.TrimPrefix(line, indent) + "\n")
		}
		if slices.Contains([]string{"", "bash", "console"}, language) {
			language = "sh"
		}
		blocks = append(blocks, block{line: start + 1, language: language, text: text.String(), directives: pending})
		pending = map[string]string{}
	}

	for i := 0; i < len(lines); i++ {
		line := lines[i]
		directive := directiveLine.FindStringSubmatch(line)
		fence := fenceLine.FindStringSubmatch(line)
		switch {
		case directive != nil && directive[1] == "run":
			blocks = append(blocks, block{line: i + 1, language: "sh", text: directive[2] + "\n"})

		case directive != nil && slices.Contains(directiveNames, directive[1]):
			pending[directive[1]] = directive[2]

		case strings.Contains(line, "<!-- test"):
			return nil, fmt.Errorf("line %d: invalid directive; see tests/docs/doc.go", i+1)

		case fence != nil:
			length := slices.Index(lines[i+1:], fence[1]+"```")
			if length < 0 {
				return nil, fmt.Errorf("line %d: the block does not end", i+1)
			}
			add(i, fence[2], lines[i+1:i+1+length], fence[1])
			i += length + 1

		// An indented block.
		case strings.HasPrefix(line, "    ") && i > 0 && lines[i-1] == "":
			end := i
			for end < len(lines) && (lines[end] == "" || strings.HasPrefix(lines[end], "    ")) {
				end++
			}
			add(i, "sh", lines[i:end], "    ")
			i = end - 1

		case line != "" && len(pending) > 0:
			return nil, fmt.Errorf("line %d: a block must follow the directives above", i+1)
		}
	}
	return blocks, nil
}

// pageLink matches a link to a whole page.
var pageLink = regexp.MustCompile(`\]\(([^)#]+\.md)\)`)

// readPages parses the pages of the index that have blocks, except for those that are tested elsewhere.
func readPages(t *testing.T) []page {
	t.Helper()
	var paths []string
	for _, link := range pageLink.FindAllStringSubmatch(readFile(t, root+index), -1) {
		paths = append(paths, filepath.Join(filepath.Dir(index), link[1]))
	}
	slices.Sort(paths)

	var pages []page
	for _, path := range slices.Compact(paths) {
		if slices.Contains(testedElsewhere, path) {
			continue
		}
		blocks, err := parseBlocks(readFile(t, root+path))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if len(blocks) > 0 {
			pages = append(pages, page{path: path, blocks: blocks})
		}
	}
	if len(pages) == 0 {
		t.Fatalf("%s links to no page with a block", index)
	}
	return pages
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// repositoryFiles returns the repository's source files, by their path from its root.
func repositoryFiles(t *testing.T) []string {
	t.Helper()
	var paths []string
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || path == ".":
			return err
		case entry.IsDir() && isHiddenOrGenerated(path):
			return fs.SkipDir
		case entry.Type().IsRegular() && path != ".git": // in a linked worktree, .git is a file
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// isHiddenOrGenerated reports whether a directory has no source files that a page needs.
func isHiddenOrGenerated(dir string) bool {
	name := filepath.Base(dir)
	if strings.HasPrefix(name, ".") || name == "node_modules" || name == "target" {
		return true
	}
	return slices.Contains([]string{"bin", "dist", "semserver-data"}, dir)
}

// TestNoBlockIsForgotten checks, without running anything, that each block will be run or says why not.
func TestNoBlockIsForgotten(t *testing.T) {
	var tests strings.Builder
	for _, path := range repositoryFiles(t) {
		if strings.HasSuffix(path, "_test.go") {
			tests.WriteString(readFile(t, root+path))
		}
	}

	for _, p := range readPages(t) {
		for _, b := range p.blocks {
			switch {
			case b.has("covered"):
				if !strings.Contains(tests.String(), "\nfunc "+b.directives["covered"]+"(") {
					t.Errorf("%s:%d: there is no test %q", p.path, b.line, b.directives["covered"])
				}
			case b.has("skip"):
				if b.directives["skip"] == "" {
					t.Errorf("%s:%d: give a reason for skipping the block", p.path, b.line)
				}
			case b.language != "sh" && !b.has("file") && !b.has("output"):
				if _, err := os.Stat("testdata/bin/run-" + b.language); err != nil {
					t.Errorf("%s:%d: nothing runs this %s block; see tests/docs/doc.go", p.path, b.line, b.language)
				}
			}
		}
	}
}
