package loglimit

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// Interval is the usual time between two lines with the same message.
const Interval = 10 * time.Second

// maxTopics limits the lines per interval, so that many keys can flood neither the log nor memory.
const maxTopics = 1024

// Limiter logs each message at most once per interval. If it has dropped lines, the next one counts them in the attribute
// "suppressed". It is safe for concurrent use.
type Limiter struct {
	log      *slog.Logger
	interval time.Duration

	mu     sync.Mutex
	topics map[topic]history // at most maxTopics
}

// topic identifies the lines that count as repetitions of each other.
type topic struct{ message, key string }

// history is what a Limiter remembers about one topic.
type history struct {
	logged     time.Time // when the last line was written
	suppressed int       // lines that were dropped since then
}

// New returns a limiter that writes to log.
func New(log *slog.Logger, interval time.Duration) *Limiter {
	return &Limiter{log: log, interval: interval, topics: map[topic]history{}}
}

// Warn logs a warning, unless the same message was logged within the interval.
func (l *Limiter) Warn(message string, args ...any) { l.Log(slog.LevelWarn, message, "", args...) }

// Log logs a message, unless it was logged with the same key, such as an address, within the interval.
func (l *Limiter) Log(level slog.Level, message, key string, args ...any) {
	suppressed, ok := l.allow(topic{message: message, key: key})
	if !ok {
		return
	}
	if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	l.log.Log(context.Background(), level, message, args...)
}

// allow reports whether to log a line now, and how many were dropped since the last one.
func (l *Limiter) allow(t topic) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()

	h, known := l.topics[t]
	if known && now.Sub(h.logged) < l.interval {
		h.suppressed++
		l.topics[t] = h
		return 0, false
	}

	if !known && len(l.topics) == maxTopics {
		// Make room by forgetting the topics that may be repeated anyway.
		maps.DeleteFunc(l.topics, func(_ topic, old history) bool { return now.Sub(old.logged) >= l.interval })
		if len(l.topics) == maxTopics {
			return 0, false
		}
	}

	l.topics[t] = history{logged: now}
	return h.suppressed, true
}
