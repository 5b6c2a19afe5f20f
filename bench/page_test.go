package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/bench/report"
)

// The test of the documentation skips these commands, because they take minutes.
func TestDocumentedArgumentsAreValid(t *testing.T) {
	pages, err := filepath.Glob("../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`make bench ARGS=(?:'([^']+)'|(-\w+))`)
	found := false
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range command.FindAllStringSubmatch(string(text), -1) {
			found = true
			if _, err := parse(strings.Fields(match[1] + match[2])); err != nil {
				t.Errorf("%s: %s: %v", page, match[0], err)
			}
		}
	}
	if !found {
		t.Error("no page shows make bench with arguments")
	}
}

func TestPublishedPagesMatchTheResults(t *testing.T) {
	const fix = "run: make bench ARGS='-publish -only none'"
	t.Chdir("..")
	read := func(path ...string) string {
		text, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatalf("%v; %s", err, fix)
		}
		return string(text)
	}
	results, err := report.Load(publishedResults)
	if err != nil {
		t.Fatal(err)
	}

	page, charts, err := results.Page()
	if err != nil {
		t.Fatal(err)
	}
	if page != read(publishedPageDir, pageName) {
		t.Errorf("%s is out of date; %s", pageName, fix)
	}
	for _, chart := range charts {
		if !strings.Contains(read(publishedPageDir, chart.File), chart.Digest) {
			t.Errorf("%s is out of date; %s", chart.File, fix)
		}
	}

	readme, err := results.Readme(read(publishedReadme))
	if err != nil {
		t.Fatal(err)
	}
	if readme != read(publishedReadme) {
		t.Errorf("%s is out of date; %s", publishedReadme, fix)
	}
}
