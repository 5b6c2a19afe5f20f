package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

const (
	maxQueuedLogLines = 1 << 16
	maxQueuedLogBytes = 16 << 20
	// logCloseTimeout is how long the server waits at its exit for a log that is slow or blocked.
	logCloseTimeout = 2 * time.Second
)

var errLogFull = errors.New("the log is too slow")

// logWriter writes log lines in the background, and drops them if it falls too far behind.
//
// A write to stderr blocks if the reader of a pipe has stopped, or if a disk hangs. Every goroutine that logs would then
// stop too, including those of Raft.
type logWriter struct {
	lines  chan []byte
	queued atomic.Int64 // bytes in lines, and in the line that is being written

	stop context.CancelFunc // makes run return once lines is empty
	done chan struct{}      // closed when run has returned
}

// newLogWriter starts a goroutine that writes to out. The caller must call close.
func newLogWriter(out io.Writer) *logWriter {
	ctx, stop := context.WithCancel(context.Background())
	w := &logWriter{lines: make(chan []byte, maxQueuedLogLines), stop: stop, done: make(chan struct{})}
	go w.run(ctx, out)
	return w
}

// Write queues a line, or returns errLogFull. It does not block.
func (w *logWriter) Write(line []byte) (int, error) {
	size := int64(len(line))
	queued := w.queued.Add(size)
	if queued <= maxQueuedLogBytes {
		select {
		case w.lines <- bytes.Clone(line):
			return len(line), nil
		default:
		}
	}

	w.queued.Add(-size)
	return 0, errLogFull
}

func (w *logWriter) run(ctx context.Context, out io.Writer) {
	defer close(w.done)
	for ctx.Err() == nil || len(w.lines) > 0 {
		select {
		case <-ctx.Done():
		case line := <-w.lines:
			_, _ = out.Write(line) // there is nowhere to report an error
			w.queued.Add(-int64(len(line)))
		}
	}
}

// close waits until the queued lines are written. After logCloseTimeout it abandons the goroutine, because a blocked
// write cannot be canceled, and the process is about to exit.
func (w *logWriter) close() {
	w.stop()
	select {
	case <-w.done:
	case <-time.After(logCloseTimeout):
	}
}
