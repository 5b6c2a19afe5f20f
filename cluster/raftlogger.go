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
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Info})
	l.RegisterSink(&slogSink{log: log.With("component", "raft"), lastLogged: make(map[string]time.Time)})
	return l
}

// repeatInterval limits how often a message appears above debug level. Raft logs every failed retry.
const repeatInterval = 5 * time.Second

// slogSink forwards all messages, and lowers those to debug level that need no action from an operator.
type slogSink struct {
	log        *slog.Logger
	mu         sync.Mutex
	lastLogged map[string]time.Time // by message; Raft has a few dozen
}

func (s *slogSink) isRepeat(message string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.lastLogged[message]) < repeatInterval {
		return true
	}
	s.lastLogged[message] = now
	return false
}

// Accept implements hclog.SinkAdapter.
func (s *slogSink) Accept(_ string, level hclog.Level, message string, args ...any) {
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	if isRoutine(message) || hasRoutineError(args) || isPeerFailure(message, args) || s.isRepeat(message) {
		level = hclog.Info
	}
	s.log.Log(context.Background(), slogLevel(level), message, args...)
}

// isRoutine reports whether a warning is a normal part of an election or of catching up.
func isRoutine(message string) bool {
	for _, prefix := range []string{
		"heartbeat timeout reached", "no known peers", "failed to get previous log", "appendEntries rejected",
		"peer has newer term",
	} {
		if strings.HasPrefix(message, prefix) {
			return true
		}
	}
	return false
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
	routine := []error{net.ErrClosed, syscall.ECONNRESET, raft.ErrTransportShutdown, raft.ErrLogNotFound}
	for _, a := range args {
		if err, ok := a.(error); ok && slices.ContainsFunc(routine, func(target error) bool { return errors.Is(err, target) }) {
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
