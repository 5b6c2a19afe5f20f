package loglimit

import (
	"log/slog"
	"sync"
	"time"
)

// Interval is the shortest time between two lines with the same message.
const Interval = 10 * time.Second

// Limiter logs each message at most once per Interval. The zero value is ready to use, and is safe for concurrent use.
type Limiter struct {
	mu       sync.Mutex
	messages map[string]history
}

// history is what a Limiter remembers about one message.
type history struct {
	logged     time.Time // when the last line was written
	suppressed int       // lines that were dropped since then
}

// Warn is like log.Warn, but may drop the line. The next line then counts it in the attribute "suppressed". message
// must be a constant, because the Limiter remembers each one.
func (l *Limiter) Warn(log *slog.Logger, message string, args ...any) {
	suppressed, ok := l.allow(message)
	if ok {
		log.Warn(message, append(args, "suppressed", suppressed)...)
	}
}

// allow reports whether to log the message now, and how many lines were dropped since the last one.
func (l *Limiter) allow(message string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.messages == nil {
		l.messages = map[string]history{}
	}

	h := l.messages[message]
	if time.Since(h.logged) < Interval {
		h.suppressed++
		l.messages[message] = h
		return 0, false
	}

	l.messages[message] = history{logged: time.Now()}
	return h.suppressed, true
}
