package testutil

import (
	"strings"
	"sync"
)

// LogBuffer is what has been written so far. Some may write it while others read. Its zero value is empty.
type LogBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (j *LogBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

// String returns all of it.
func (j *LogBuffer) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// Count returns how often a text stands in it.
func (j *LogBuffer) Count(text string) int { return strings.Count(j.String(), text) }
