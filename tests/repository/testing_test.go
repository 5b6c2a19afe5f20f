package repository

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	testingPage     = root + "/docs/concepts/testing.md"
	workaroundsPage = root + "/docs/concepts/raft-workarounds.md"
)

func TestTestingPageNamesExistingTests(t *testing.T) { checkTestLinks(t, testingPage) }

func TestWorkaroundsPageNamesExistingTests(t *testing.T) { checkTestLinks(t, workaroundsPage) }

// checkTestLinks checks that a page names each test in a link to its file.
func checkTestLinks(t *testing.T, path string) {
	t.Helper()
	page := read(t, path)

	var linked []string
	for _, match := range regexp.MustCompile(`\[(Test\w+)\]\(([^)]+)\)`).FindAllStringSubmatch(page, -1) {
		name, file := match[1], match[2]
		linked = append(linked, name)
		source := read(t, filepath.Join(filepath.Dir(path), file))
		if !strings.Contains(source, "\nfunc "+name+"(") {
			t.Errorf("%s has no test %s", file, name)
		}
	}

	for _, name := range regexp.MustCompile(`\bTest[A-Z0-9]\w+`).FindAllString(page, -1) {
		if !slices.Contains(linked, name) {
			t.Errorf("the page names %s without a link to its file", name)
		}
	}
}

func TestTestingPageCoversEveryGuarantee(t *testing.T) {
	page := read(t, testingPage)
	guarantees := regexp.MustCompile(`(?m)^\| \*\*([^*]+)\.\*\*`).FindAllStringSubmatch(read(t, root+"/docs/concepts/guarantees.md"), -1)
	if len(guarantees) == 0 {
		t.Fatal("found no guarantees; check the pattern")
	}
	for _, match := range guarantees {
		if !strings.Contains(page, "\n| **"+match[1]+"** | [Test") {
			t.Errorf("the page lists no test for the guarantee %q", match[1])
		}
	}
}

func TestTestingPageListsEveryBugWithItsTest(t *testing.T) {
	page := read(t, testingPage)
	for _, patch := range bugPatches(t) {
		test := regexp.MustCompile(`(?m)^Test: (\w+)$`).FindStringSubmatch(read(t, patch))
		if test == nil {
			t.Errorf("%s names no test", patch)
			continue
		}
		row := regexp.MustCompile(regexp.QuoteMeta("/"+filepath.Base(patch)+")") + `.*\[` + test[1] + `\]`)
		if !row.MatchString(page) {
			t.Errorf("the page has no row with %s and %s", filepath.Base(patch), test[1])
		}
	}
}

// Only the nightly suite runs the patches. This test tells the author of a change that it has broken one.
func TestBugPatchesApply(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	for _, patch := range bugPatches(t) {
		apply := exec.CommandContext(t.Context(), "git", "apply", "--check")
		apply.Dir = root
		apply.Stdin = strings.NewReader(read(t, patch))
		if output, err := apply.CombinedOutput(); err != nil {
			t.Errorf("%s no longer applies; tests/trackrecord/run says how to renew it: %v\n%s", patch, err, output)
		}
	}
}

// bugPatches returns the paths of the patches that undo the fixes of past bugs.
func bugPatches(t *testing.T) []string {
	t.Helper()
	patches, err := filepath.Glob(root + "/tests/trackrecord/*.patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("found no patches: %v", err)
	}
	return patches
}
