package filewatch

import (
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"time"
)

// MaxSize limits the bytes of a file that a running server loads, so that a wrong file cannot use up its memory.
const MaxSize = 4 << 20

const pollInterval = 2 * time.Second

// Watcher watches a set of files that are loaded together. It is safe for concurrent use.
type Watcher struct {
	paths []string
	apply func(contents [][]byte) error

	mu         sync.Mutex // also held during apply
	applied    hash       // the contents in effect
	lastSeen   hash       // the contents that the previous Poll saw
	lastFailed hash       // the contents whose error was reported
}

// hash identifies one version of the files' contents.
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
	contents, version, err := w.read()
	if err != nil {
		return err
	}
	return w.load(contents, version)
}

func (w *Watcher) load(contents [][]byte, version hash) error {
	if err := w.apply(contents); err != nil {
		return err
	}
	w.applied = version
	w.lastFailed = hash{}
	return nil
}

// Poll loads the files if they have changed, but only once two consecutive polls have seen the same contents. If
// those contents are invalid, only the first attempt returns the error. Later polls keep trying to load them,
// because a certificate may become valid later.
func (w *Watcher) Poll() (changed bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	contents, version, err := w.read()
	stable := version == w.lastSeen
	w.lastSeen = version

	if version == w.applied {
		w.lastFailed = hash{}
		return false, nil
	}
	if !stable {
		return false, nil // someone may still be writing the files
	}

	if err == nil {
		err = w.load(contents, version)
	}
	if err == nil {
		return true, nil
	}

	if version == w.lastFailed {
		return false, nil // already reported
	}
	w.lastFailed = version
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

// read returns the contents of the files and their hash. If a file cannot be read, read returns the hash of the
// error instead, so that Poll can treat a lasting error like an invalid version and report it once.
func (w *Watcher) read() (contents [][]byte, version hash, err error) {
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
	if info.Size() > MaxSize || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s must be a regular file of at most %d MiB", path, MaxSize>>20)
	}
	return os.ReadFile(path)
}
