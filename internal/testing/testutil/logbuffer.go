package testutil

import (
	"strings"
	"sync"
)

// LogBuffer collects output. It is safe for concurrent use, and its zero value is ready to use.
type LogBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns the output so far.
func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Count returns how often text occurs in the output.
func (b *LogBuffer) Count(text string) int { return strings.Count(b.String(), text) }
