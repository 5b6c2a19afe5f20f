package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/semserver/semserver/bench/chart"
	"github.com/semserver/semserver/bench/report"
)

// These paths are relative to the root of the repository, where the program runs.
const (
	publishedResults = "bench/results.json"
	publishedPageDir = "docs/concepts"
	publishedReadme  = "README.md"

	// cacheDir has the load generators, and the results that are not published.
	cacheDir = ".cache/bench"

	pageName = "performance.md"
)

// output is where the results of a run go.
type output struct {
	results     *report.File // includes those of earlier runs
	resultsPath string
	pageDir     string
	readme      string // empty unless the results are published
}

func (s settings) openOutput() (*output, error) {
	if _, err := os.Stat("bench"); err != nil {
		return nil, fmt.Errorf("run this program in the root of the repository: %w", err)
	}

	dir := cacheDir
	if s.quick {
		dir = filepath.Join(cacheDir, "quick")
	}
	out := &output{resultsPath: filepath.Join(dir, "results.json"), pageDir: dir}
	if s.publish {
		out = &output{resultsPath: publishedResults, pageDir: publishedPageDir, readme: publishedReadme}
	}
	if err := os.MkdirAll(out.pageDir, 0o755); err != nil {
		return nil, err
	}

	var err error
	out.results, err = report.Load(out.resultsPath)
	return out, err
}

// writePage generates the page, its charts and the README's rows.
func (out *output) writePage() error {
	page, charts, err := out.results.Page()
	if err != nil {
		return fmt.Errorf("generate the page: %w", err)
	}
	if err := chart.Draw(charts, out.pageDir); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(out.pageDir, pageName), []byte(page), 0o644); err != nil {
		return err
	}
	if out.readme == "" {
		return nil
	}

	old, err := os.ReadFile(out.readme)
	if err != nil {
		return err
	}
	readme, err := out.results.Readme(string(old))
	if err != nil {
		return fmt.Errorf("generate the README's rows: %w", err)
	}
	return os.WriteFile(out.readme, []byte(readme), 0o644)
}
