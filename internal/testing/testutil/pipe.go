//go:build unix

package testutil

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Pipe returns the path of a FIFO that gives text to its first reader. Any further reader blocks.
func Pipe(t testing.TB, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}

	written := make(chan error, 1)
	go func() { written <- os.WriteFile(path, []byte(text), 0o600) }()
	t.Cleanup(func() {
		// This reader ends the write, if there has been no other.
		if reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			defer reader.Close()
		}
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
	return path
}
