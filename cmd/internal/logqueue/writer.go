package logqueue

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

const (
	maxQueuedLines = 1 << 16
	maxQueuedBytes = 16 << 20
	// closeTimeout is how long a process waits at its exit for a log that is slow or blocked.
	closeTimeout = 2 * time.Second
)

var errFull = errors.New("the log is too slow")

// Writer writes log lines in the background, and drops them if it falls too far behind.
type Writer struct {
	lines  chan []byte
	queued atomic.Int64 // bytes in lines, and in the line that is being written

	stop context.CancelFunc // makes run return once lines is empty
	done chan struct{}      // closed when run has returned
}

// NewWriter starts a goroutine that writes to out. The caller must call Close.
func NewWriter(out io.Writer) *Writer {
	ctx, stop := context.WithCancel(context.Background())
	w := &Writer{lines: make(chan []byte, maxQueuedLines), stop: stop, done: make(chan struct{})}
	go w.run(ctx, out)
	return w
}

// Write queues a line, or returns an error if the queue is full. It does not block.
func (w *Writer) Write(line []byte) (int, error) {
	size := int64(len(line))
	queued := w.queued.Add(size)
	if queued <= maxQueuedBytes {
		select {
		case w.lines <- bytes.Clone(line):
			return len(line), nil
		default:
		}
	}

	w.queued.Add(-size)
	return 0, errFull
}

func (w *Writer) run(ctx context.Context, out io.Writer) {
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

// Close waits until the queued lines are written. After closeTimeout it abandons the goroutine, because a blocked
// write cannot be canceled, and the process is about to exit.
func (w *Writer) Close() {
	w.stop()
	select {
	case <-w.done:
	case <-time.After(closeTimeout):
	}
}
