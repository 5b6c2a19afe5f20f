package logqueue

import (
	"io"
	"testing"
	"testing/synctest"
)

// blockedLog counts bytes, once resume is closed.
type blockedLog struct {
	resume  chan struct{}
	written int
}

func (l *blockedLog) Write(line []byte) (int, error) {
	<-l.resume
	l.written += len(line)
	return len(line), nil
}

func TestBlockedLogKeepsALimitedNumberOfBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &blockedLog{resume: make(chan struct{})}
		w := NewWriter(log)

		line := make([]byte, maxQueuedBytes/4)
		for i := range 6 {
			_, err := w.Write(line)
			if dropped := err != nil; dropped != (i >= 4) {
				t.Errorf("line %d: error = %v, want only the first 4 lines to fit", i, err)
			}
		}

		close(log.resume)
		synctest.Wait()
		io.WriteString(w, "last")
		w.Close()
		if want := maxQueuedBytes + len("last"); log.written != want {
			t.Errorf("the log has %d bytes, want %d", log.written, want)
		}
	})
}
