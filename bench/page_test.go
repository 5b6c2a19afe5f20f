package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/bench/report"
)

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
