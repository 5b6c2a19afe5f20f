package transport

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// maxLogKeys limits the messages per interval, so that many addresses can flood neither the log nor memory.
const maxLogKeys = 1024

// LogLimiter rate-limits repeated log messages. It is safe for concurrent use.
type LogLimiter struct {
	log      *slog.Logger
	interval time.Duration

	mu   sync.Mutex
	last map[logKey]time.Time // when each message was logged; at most maxLogKeys
}

type logKey struct{ key, message string }

// NewLogLimiter returns a limiter that logs each message at most once per interval.
func NewLogLimiter(log *slog.Logger, interval time.Duration) *LogLimiter {
	return &LogLimiter{log: log, interval: interval, last: make(map[logKey]time.Time)}
}

// Log logs a message unless it was logged with the same key, such as an address, within the interval.
func (l *LogLimiter) Log(level slog.Level, message, key string, args ...any) {
	if l.allow(logKey{key, message}, time.Now()) {
		l.log.Log(context.Background(), level, message, args...)
	}
}

func (l *LogLimiter) allow(key logKey, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[key]; ok && now.Sub(last) < l.interval {
		return false
	}

	// Make room by forgetting the messages that may be repeated anyway.
	if len(l.last) >= maxLogKeys {
		maps.DeleteFunc(l.last, func(_ logKey, last time.Time) bool { return now.Sub(last) >= l.interval })
	}
	if len(l.last) >= maxLogKeys {
		return false
	}
	l.last[key] = now
	return true
}
