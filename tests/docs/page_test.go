package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
)

const root = "../../" // of the repository

// index links to every page of the documentation.
const index = "docs/README.md"

// testedElsewhere are the pages that this package does not run.
var testedElsewhere = []string{
	"docs/reference/semctl-reference.md", // generated from the help of semctl
}

// runbooks is the page whose blocks, from drillsHeading on, are run by the drills in tests/deploy.
const (
	runbooks      = "docs/operation/runbooks.md"
	drillsHeading = "\n## Before you start\n"
)

// page is a Markdown file.
type page struct {
	path   string // from the repository's root
	blocks []docpage.Block
}

// name is the name of the page's test: that of its file, or for a README that of its folder.
func (p page) name() string {
	path := strings.TrimSuffix(p.path, "/README.md")
	return strings.TrimSuffix(filepath.Base(path), ".md")
}

// pageLink matches a link to a page, or to one of its sections.
var pageLink = regexp.MustCompile(`\]\(([^)#:]+\.md)[)#]`)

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
		blocks := docpage.Read(t, root+path)
		if path == readme {
			blocks = withReadmeDirectives(t, blocks)
		}
		if path == runbooks {
			before, _, _ := strings.Cut(readFile(t, root+path), drillsHeading)
			lastLine := strings.Count(before, "\n")
			blocks = slices.DeleteFunc(blocks, func(b docpage.Block) bool { return b.Line > lastLine })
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
	if strings.HasPrefix(name, ".") || name == "node_modules" || name == "__pycache__" || name == "target" {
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
			switch b.Kind {
			case docpage.Covered:
				if test := b.Directives["covered"]; !strings.Contains(tests.String(), "\nfunc "+test+"(") {
					t.Errorf("%s:%d: there is no test %q", p.path, b.Line, test)
				}
			case docpage.Program, docpage.Serves:
				if _, err := os.Stat("testdata/bin/run-" + b.Language); err != nil && b.Language != "sh" {
					t.Errorf("%s:%d: nothing runs this %s block; see tests/docs/doc.go", p.path, b.Line, b.Language)
				}
			}
		}
	}
}
