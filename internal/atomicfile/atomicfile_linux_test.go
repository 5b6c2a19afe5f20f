package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestCommitReplacesTheFileAndItsMode(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := os.WriteFile(path, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	temp, err := os.CreateTemp(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	temp.WriteString("new")

	if err := Commit(temp, path); err != nil {
		t.Fatal(err)
	}

	if content, err := os.ReadFile(path); string(content) != "new" {
		t.Errorf("got %q, %v, want the new content", content, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v, %v, want the mode of the temporary file", info, err)
	}
}

func TestOnlyAnUnsupportedFsyncIsErrNoDirSync(t *testing.T) {
	if err := SyncDir("/proc"); !errors.Is(err, ErrNoDirSync) {
		t.Errorf("got %v, want %v", err, ErrNoDirSync)
	}
	err := SyncDir(filepath.Join(t.TempDir(), "missing"))
	if !errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrNoDirSync) {
		t.Errorf("got %v, want only %v", err, fs.ErrNotExist)
	}
}
