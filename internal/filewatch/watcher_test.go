package filewatch

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// secretVolume holds two files behind a symlink, as Kubernetes does.
type secretVolume struct {
	t   *testing.T
	dir string
}

func (m secretVolume) replace(version, a, b string) {
	m.t.Helper()
	dir, link := filepath.Join(m.dir, version), filepath.Join(m.dir, "next")
	err := errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "a"), []byte(a), 0o600),
		os.WriteFile(filepath.Join(dir, "b"), []byte(b), 0o600),
		os.Symlink(version, link),
		os.Rename(link, filepath.Join(m.dir, "data")),
	)
	if err != nil {
		m.t.Fatal(err)
	}
}

func TestReloadsFilesTogether(t *testing.T) {
	m := secretVolume{t, t.TempDir()}
	m.replace("1", "a1", "b1")
	current := ""
	w, err := Open([]string{filepath.Join(m.dir, "data", "a"), filepath.Join(m.dir, "data", "b")}, func(contents [][]byte) error {
		if bytes.Contains(contents[0], []byte("bad")) {
			return errors.New("bad")
		}
		current = string(contents[0]) + string(contents[1])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	poll := func(wantChange bool, wantError string, want string) {
		t.Helper()
		changed, err := w.Poll()
		if got := fmt.Sprint(err); changed != wantChange || current != want || got != wantError {
			t.Errorf("got %s, changed %v, %v; want %s, changed %v, %s", current, changed, err, want, wantChange, wantError)
		}
	}
	poll(false, "<nil>", "a1b1")

	m.replace("2", "a2", "b2")
	poll(false, "<nil>", "a1b1") // the write may be incomplete
	poll(true, "<nil>", "a2b2")
	poll(false, "<nil>", "a2b2")

	for _, version := range []string{"3", "4"} { // the error is reported again after a valid version
		m.replace(version, "bad", "b3")
		poll(false, "<nil>", "a2b2")
		poll(false, "bad", "a2b2")
		poll(false, "<nil>", "a2b2")
		m.replace(version+"again", "a2", "b2")
		poll(false, "<nil>", "a2b2")
	}

	m.replace("5", "bad", "b")
	if err := w.Reload(); err == nil || current != "a2b2" {
		t.Errorf("got %v and %s, want an error and the previous contents", err, current)
	}
	m.replace("6", "a6", "b6")
	if err := w.Reload(); err != nil || current != "a6b6" {
		t.Errorf("got %v and %s, want the new ones at once", err, current)
	}
	poll(false, "<nil>", "a6b6")
}
