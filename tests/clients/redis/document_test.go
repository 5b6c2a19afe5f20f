package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

const root = "../../.."

var update = flag.Bool("update", false, "rewrite docs/reference/clients.md")

func TestReference(t *testing.T) {
	if *update {
		if err := writeDocument(root); err != nil {
			t.Fatal(err)
		}
	}
	want, err := document(root)
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(filepath.Join(root, "docs", "reference", "clients.md"))
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/reference/clients.md is out of date; run: go test ./tests/clients/redis -run TestReference -update")
	}
}

func TestEachClientWithNotesIsInTheDocument(t *testing.T) {
	var notes []string
	for _, pattern := range []string{"*/notes.md", "*/*/notes.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: got %v, %v, want the notes of clients", pattern, found, err)
		}
		notes = append(notes, found...)
	}
	for _, note := range notes {
		client := filepath.Dir(note)
		if !slices.ContainsFunc(sections(), func(s section) bool { return s.client == client }) {
			t.Errorf("client %s: got no section, want one in sections()", client)
		}
	}
}

func TestExtractSnippets(t *testing.T) {
	source := "x\n\t// doc: begin wait\n\tone {\n\t\ttwo\n\n\t}\n\t// doc: end\ny\n"
	got, err := extractSnippets(source)
	if want := "one {\n\ttwo\n\n}\n"; err != nil || got["wait"] != want {
		t.Errorf("got %q, %v, want %q", got["wait"], err, want)
	}
	for _, broken := range []string{"# doc: begin a\n", "# doc: begin a\n# doc: begin b\n# doc: end\n"} {
		if got, err := extractSnippets(broken); err == nil {
			t.Errorf("%q: got %q, want an error", broken, got)
		}
	}
}
