package eventlog

import (
	"log/slog"
	"sync"
	"time"
)

// Each kind of event may add quotaBytes to the log per quotaPeriod. Clients cause the events, and one could otherwise fill
// the disk. The quota is per kind, so that a flood of expiries cannot hide a forced release. It has room for about 100,000
// events with short names. Events at LevelGrant have no quota, because the operator has asked for all of them.
//
// The quota also bounds the time that the state machine spends on formatting the lines for its expiries.
const (
	quotaBytes  = 16 << 20
	quotaPeriod = time.Minute
)

// lineOverhead is about the length of a log line without its texts.
const lineOverhead = 128

// quota counts what each kind of event has added to the log. The zero value is ready to use, also concurrently.
type quota struct {
	mu          sync.Mutex
	periodStart time.Time      // of the current quotaPeriod
	loggedBytes map[string]int // since periodStart, by message
}

// take charges an event to the quota of its kind, or returns false if it does not fit.
func (q *quota) take(event slog.Record) bool {
	if event.Level <= LevelGrant {
		return true
	}
	size := lineSize(event)

	q.mu.Lock()
	defer q.mu.Unlock()

	if event.Time.Sub(q.periodStart) >= quotaPeriod {
		q.periodStart = event.Time
		q.loggedBytes = map[string]int{}
	}
	if q.loggedBytes[event.Message]+size > quotaBytes {
		return false
	}
	q.loggedBytes[event.Message] += size
	return true
}

// lineSize estimates the length of an event's line, without formatting it.
func lineSize(event slog.Record) int {
	size := lineOverhead
	for attr := range event.Attrs {
		if attr.Value.Kind() == slog.KindString {
			size += escapedSize(attr.Value.String())
		}
	}
	return size
}

// escapedSize returns the most that a text can take in the log. Names are binary, and JSON writes a byte as up to six.
func escapedSize(text string) int {
	size := 0
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			size += len(`\u0001`)
		} else {
			size++
		}
	}
	return size
}
