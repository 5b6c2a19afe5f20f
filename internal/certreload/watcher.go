package certreload

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/semserver/semserver/internal/filewatch"
)

// Watcher holds the current Bundle. It is safe for concurrent use.
type Watcher struct {
	files   Files
	opts    Options
	source  *filewatch.Watcher
	current atomic.Pointer[Bundle]
}

// Options configures a Watcher. All fields are required.
type Options struct {
	Purpose string // for messages: "clients" or "peers"
	// Check can reject a reloaded bundle. It is not called for the first one.
	Check  func(*Bundle) error
	Logger *slog.Logger
}

// Open loads the files for the first time.
func Open(files Files, opts Options) (*Watcher, error) {
	w := &Watcher{files: files, opts: opts}
	source, err := filewatch.Open(files.paths(), w.apply)
	if err != nil {
		return nil, fmt.Errorf("read certificate for %s: %w", opts.Purpose, err)
	}
	w.source = source
	return w, nil
}

func (w *Watcher) apply(contents [][]byte) error {
	b, err := w.files.parse(contents)
	if err != nil {
		return err
	}

	isReload := w.Current() != nil
	if isReload {
		if err := w.opts.Check(b); err != nil {
			return err
		}
	}

	w.current.Store(b)
	return nil
}

// Current returns the bundle for the next handshake. The caller must not modify it.
func (w *Watcher) Current() *Bundle { return w.current.Load() }

// Watch calls Poll periodically until ctx ends.
func (w *Watcher) Watch(ctx context.Context) { filewatch.Run(ctx.Done(), w.Poll) }

// Poll reloads the files if they have changed, and logs the result. See filewatch.Watcher.Poll.
func (w *Watcher) Poll() { w.logResult(w.source.Poll()) }

// Reload loads the files now, and logs the result.
func (w *Watcher) Reload() {
	err := w.source.Reload()
	w.logResult(err == nil, err)
}

func (w *Watcher) logResult(changed bool, err error) {
	if err != nil {
		w.opts.Logger.Error("certificate for "+w.opts.Purpose+" not reloaded; keeping the previous one", "error", err)
	}
	if changed {
		w.opts.Logger.Info("certificate for "+w.opts.Purpose+" reloaded", "file", w.files.Certificate, "expires", w.Current().Certificate.Leaf.NotAfter)
	}
}
