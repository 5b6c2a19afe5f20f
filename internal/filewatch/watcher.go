package filewatch

import (
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	maxSize      = 4 << 20 // bytes per file
	pollInterval = 2 * time.Second
)

// Watcher watches a set of files that are loaded together. It is safe for concurrent use.
type Watcher struct {
	paths []string
	apply func(contents [][]byte) error

	mu         sync.Mutex // also held during apply
	applied    hash       // the contents in effect
	lastSeen   hash       // the contents that the previous Poll saw
	lastFailed hash       // the contents whose error was reported
}

type hash [sha256.Size]byte

// Open loads the files for the first time. apply receives their contents in the order of paths. It must change nothing
// if it returns an error.
func Open(paths []string, apply func(contents [][]byte) error) (*Watcher, error) {
	w := &Watcher{paths: paths, apply: apply}
	return w, w.Reload()
}

// Reload loads the files now, even if they have not changed.
func (w *Watcher) Reload() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	contents, found, err := w.read()
	if err != nil {
		return err
	}
	return w.load(contents, found)
}

func (w *Watcher) load(contents [][]byte, found hash) error {
	if err := w.apply(contents); err != nil {
		return err
	}
	w.applied = found
	w.lastFailed = hash{}
	return nil
}

// Poll loads the files if they have changed and the previous Poll saw the same contents. It returns an error once per
// invalid version, but keeps retrying that version, because a certificate may become valid later.
func (w *Watcher) Poll() (changed bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	contents, found, err := w.read()
	stable := found == w.lastSeen
	w.lastSeen = found

	if found == w.applied {
		w.lastFailed = hash{}
		return false, nil
	}
	if !stable {
		return false, nil // someone may still be writing the files
	}

	if err == nil {
		err = w.load(contents, found)
	}
	if err == nil {
		return true, nil
	}

	if found == w.lastFailed {
		return false, nil // already reported
	}
	w.lastFailed = found
	return false, err
}

// Run calls poll every two seconds until stop is closed.
func Run(stop <-chan struct{}, poll func()) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			poll()
		}
	}
}

// read returns the contents and their hash. On failure it returns the hash of the error.
func (w *Watcher) read() (contents [][]byte, found hash, err error) {
	var hashes []byte
	for _, path := range w.paths {
		text, err := readBounded(path)
		if err != nil {
			return nil, sha256.Sum256([]byte(err.Error())), err
		}
		sum := sha256.Sum256(text)
		contents = append(contents, text)
		hashes = append(hashes, sum[:]...)
	}
	return contents, sha256.Sum256(hashes), nil
}

func readBounded(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxSize || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s must be a regular file of at most %d MiB", path, maxSize>>20)
	}
	return os.ReadFile(path)
}
