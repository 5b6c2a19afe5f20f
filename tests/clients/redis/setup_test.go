package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestSetUpStopsAtFirstFailure(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"broken":  "echo downloading; echo no such registry >&2; exit 3",
		"hanging": "sleep 600 & wait",
	} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name, "setup"), []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	begin := time.Now()
	err := setUp(t.Context(), dir, []string{"hanging", "broken"})
	if want := "set up broken: exit status 3 (see the output above)"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if took := time.Since(begin); took > time.Minute {
		t.Errorf("setUp took %v; it should not wait for the hanging script", took)
	}
}
