package conn

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

var (
	// ErrUnavailable means that a command was not executed and may succeed later.
	ErrUnavailable = errors.New("Redis is unavailable") //nolint:staticcheck // proper noun

	// ErrMigrating means that a Cluster is moving the command's hash slot, while the other slots work. It
	// accompanies ErrUnavailable.
	ErrMigrating = errors.New("a hash slot is being migrated")

	// ErrSentinel marks an error that came from the Sentinels, not from the master. It accompanies
	// ErrUnavailable or a RejectedError.
	ErrSentinel = errors.New("master lookup via Sentinel")
)

// errRestoring means that the gate in package script has refused a call.
var errRestoring = unavailable("the servers are restoring data that Redis may have lost")

const functionNotFound = "ERR Function not found"

// RejectedError means that a command was not executed because Redis refused it or is misconfigured. An error reply
// that a Lua function returns also counts as a rejection. A function may therefore return one only before its first
// write.
type RejectedError struct {
	Reply string // Redis's error reply, or a description of the misconfiguration
}

func (e *RejectedError) Error() string { return e.Reply }

// Classify converts the error of a command sent through [Client.Redis] to [ErrUnavailable] or a
// [RejectedError] if the command was certainly not executed. It returns all other errors unchanged,
// including nil, redis.Nil and redis.TxFailedErr.
func Classify(err error) error {
	reply, ok := errors.AsType[redis.Error](err)
	if !ok || errors.Is(err, redis.Nil) || errors.Is(err, redis.TxFailedErr) {
		return err
	}

	text := reply.Error()
	isLuaError := strings.Contains(text, " script: ") || hasPrefix(text, "ERR Error running script")
	if isLuaError {
		return err // the outcome is unknown: Redis does not roll back the script's earlier writes
	}
	if hasPrefix(text, "ASK ", "TRYAGAIN ") {
		return fmt.Errorf("%w: %w: %s", ErrUnavailable, ErrMigrating, text)
	}
	if hasPrefix(text, "RESTORING ") {
		return errRestoring
	}
	isTransient := hasPrefix(text, "LOADING ", "READONLY ", "MOVED ", "CLUSTERDOWN ", "MASTERDOWN ",
		"NOREPLICAS ", "MISCONF ", "BUSY ", "UNBLOCKED ", "ERR max number of clients", functionNotFound)
	if isTransient {
		return unavailable(text)
	}
	return &RejectedError{Reply: text}
}

// IsMigrating reports whether Redis has refused a command because it is moving the command's hash slot.
func IsMigrating(err error) bool { return errors.Is(Classify(err), ErrMigrating) }

// IsRejected reports whether err is a [RejectedError], or an error that Classify converts to one. If prefixes are given,
// its Reply must begin with one of them.
func IsRejected(err error, prefixes ...string) bool {
	rejected, ok := errors.AsType[*RejectedError](Classify(err))
	return ok && (len(prefixes) == 0 || hasPrefix(rejected.Reply, prefixes...))
}

// notSent classifies an error that kept a command from being sent, so the outcome is never unknown.
func notSent(err error) error {
	if err == nil {
		return nil
	}
	err = Classify(err)
	if IsRejected(err) || errors.Is(err, ErrUnavailable) {
		return err
	}
	return unavailable(err.Error())
}

func unavailable(reason string) error {
	// go-redis calls errors.Unwrap on handshake errors, which would drop the reason with a single %w.
	return fmt.Errorf("%w: %w", ErrUnavailable, errors.New(reason))
}

// isMisconfiguration reports whether err will persist until the configuration changes.
func isMisconfiguration(err error) bool { return IsRejected(err) && !IsRejected(err, "OOM ") }

// noFunctions is the error for a server that cannot run a function library, for the given reason.
func noFunctions(reason string) error {
	// Redis echoes the arguments of an unknown command, and ours include the library's source.
	reason, _, _ = strings.Cut(reason, ", with args beginning with")
	return &RejectedError{Reply: reason + "; Redis functions are required (FUNCTION LOAD and FCALL, Redis 7.0 or later); " +
		"cluster mode needs no Redis: start without --redis"}
}

// isReply reports whether err is an error reply that begins with one of the prefixes.
func isReply(err error, prefixes ...string) bool {
	reply, ok := errors.AsType[redis.Error](err)
	return ok && hasPrefix(reply.Error(), prefixes...)
}

func hasPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
}
