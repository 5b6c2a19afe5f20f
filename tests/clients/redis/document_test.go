package main

import (
	"flag"
	"os"
	"path/filepath"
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
