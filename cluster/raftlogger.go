package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
	if isInterruptedTransfer(message, args) {
		return slog.LevelWarn
	}
	return slogLevel(level)
}

// isRoutine reports whether a warning or an error of Raft needs no attention. Any other message keeps its level. In
// hashicorp/raft 1.7, the remaining errors come from the disk or from a bug.
func isRoutine(message string) bool {
	prefixes := []string{
		// Elections. Package membership warns if there is no quorum.
		"heartbeat timeout reached",
		"Election timeout reached",
		"no known peers",
		"not part of stable configuration",
		"rejecting vote request",
		"rejecting pre-vote request",
		"new leader elected",
		"peer has newer term",

		// A follower catches up, or drops what a former leader did not commit.
		"failed to get previous log",
		"previous log term mis-match",
		"appendEntries rejected",
		"clearing log suffix",

		// A peer has stopped in the middle of an RPC. If it is still there, it logs that this node is unreachable.
		"failed to decode incoming command",
		"failed to flush response",

		// Node.Snapshot retries during a membership change, and its callers report every other failure.
		"failed to take snapshot",
		"found temporary snapshot",
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(message, prefix) })
}

// isInterruptedTransfer reports whether a snapshot has arrived only in part, as when its sender stops. The next leader
// sends it again. Raft uses one of these messages also if this node cannot write the file.
func isInterruptedTransfer(message string, args []any) bool {
	if message != "failed to copy snapshot" && message != "failed to receive whole snapshot" {
		return false
	}
	_, diskFailed := errors.AsType[*fs.PathError](errorIn(args))
	return !diskFailed
}

// errorIn returns the error among a message's arguments, or nil.
func errorIn(args []any) error {
	for _, a := range args {
		if err, ok := a.(error); ok {
			return err
		}
	}
	return nil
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

// hasRoutineError reports whether a connection has ended, this node is stopping, or a follower needs a snapshot instead of
// entries.
func hasRoutineError(args []any) bool {
	err := errorIn(args)
	routine := []error{net.ErrClosed, syscall.ECONNRESET, raft.ErrTransportShutdown, raft.ErrRaftShutdown, raft.ErrLogNotFound}
	return slices.ContainsFunc(routine, func(target error) bool { return errors.Is(err, target) })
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
