package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// raftLogger adapts a slog.Logger for the hashicorp libraries.
func raftLogger(log *slog.Logger) hclog.Logger {
	// The logger itself writes nothing. Its sink gets every message with its fields intact.
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Info})
	l.RegisterSink(&slogSink{log: log.With("component", "raft"), lastLogged: make(map[string]time.Time)})
	return l
}

// repeatInterval limits how often a message appears above debug level. Raft logs every failed retry.
const repeatInterval = 5 * time.Second

// slogSink forwards all messages, at debug level if they need no action from an operator.
type slogSink struct {
	log        *slog.Logger
	mu         sync.Mutex
	lastLogged map[string]time.Time // by message; Raft has a few dozen
}

// allow reports whether a message may appear above debug level now, and records that it has.
func (s *slogSink) allow(message string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.lastLogged[message]) < repeatInterval {
		return false
	}
	s.lastLogged[message] = now
	return true
}

// Accept implements hclog.SinkAdapter.
func (s *slogSink) Accept(_ string, level hclog.Level, message string, args ...any) {
	// An hclog.Format is a format string and its arguments, which slog would print as a list.
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(context.Background(), s.levelFor(level, message, args), message, args...)
}

// levelFor returns the level at which a message of Raft is logged.
func (s *slogSink) levelFor(level hclog.Level, message string, args []any) slog.Level {
	if isRoutine(message) || hasRoutineError(args) || isPeerFailure(message, args) {
		return slog.LevelDebug
	}
	allowed := s.allow(message)
	if !allowed {
		return slog.LevelDebug
	}
	return slogLevel(level)
}

// isRoutine reports whether a warning is a normal part of an election or of catching up.
func isRoutine(message string) bool {
	prefixes := []string{
		"heartbeat timeout reached",
		"no known peers",
		"failed to get previous log",
		"appendEntries rejected",
		"peer has newer term",
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(message, prefix) })
}

// isPeerFailure reports whether an RPC failed. Package membership logs that once per outage.
func isPeerFailure(message string, args []any) bool {
	if !strings.HasPrefix(message, "failed to ") {
		return false
	}
	for i := 0; i < len(args); i += 2 {
		switch args[i] {
		case "peer", "target", "server-id":
			return true
		}
	}
	return false
}

// hasRoutineError reports whether a connection has ended, or a follower needs a snapshot instead of entries.
func hasRoutineError(args []any) bool {
	for _, a := range args {
		err, ok := a.(error)
		if !ok {
			continue
		}
		ended := errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, raft.ErrTransportShutdown)
		if ended || errors.Is(err, raft.ErrLogNotFound) {
			return true
		}
	}
	return false
}

// slogLevel maps a level. Raft's info messages are too detailed for our info level.
func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Error:
		return slog.LevelError
	case hclog.Warn:
		return slog.LevelWarn
	default:
		return slog.LevelDebug
	}
}
