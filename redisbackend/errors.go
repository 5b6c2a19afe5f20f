package redisbackend

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// ErrSentinel marks an error of Open that came from the Sentinels, not from the master.
var ErrSentinel = conn.ErrSentinel

var (
	errUnavailable = semaphore.Errorf(semaphore.CodeDown, "Redis is unavailable; the request was not applied")
	errBusy        = semaphore.Errorf(semaphore.CodeBusy, "other large requests occupy Redis; retry later")
)

// rejection returns the client's error for a command that Redis refused to run, and nil for other failures.
func rejection(err error) error {
	rejected, ok := errors.AsType[*conn.RejectedError](err)
	if !ok {
		return nil
	}
	if strings.HasPrefix(rejected.Reply, "WRONGTYPE ") || isOutOfMemory(err) {
		return semaphore.ParseError(rejected.Reply)
	}
	return semaphore.Errorf(semaphore.CodeBackend, "Redis rejected the request: %s", rejected.Reply)
}

// isMigrating reports whether Redis has refused a command because it is moving the command's hash slot.
func isMigrating(err error) bool { return errors.Is(conn.Classify(err), conn.ErrMigrating) }

// isDamaged reports whether a call has failed because of what one semaphore's keys contain. A retry would fail too.
func isDamaged(err error) bool {
	if _, isRefusal := errors.AsType[*semaphore.Error](err); isRefusal {
		return true
	}
	if rejected, ok := errors.AsType[*conn.RejectedError](err); ok {
		return strings.HasPrefix(rejected.Reply, "WRONGTYPE ") || strings.HasSuffix(rejected.Reply, script.UnknownFormat)
	}
	_, isLuaError := errors.AsType[redis.Error](err)
	return isLuaError || errors.Is(err, script.ErrBadRecord)
}

// migrationError converts an error for which isMigrating is true into the error that the client gets.
func migrationError(err error) error {
	return semaphore.Errorf(semaphore.CodeDown, "%s; the request was not applied", oneLine(err))
}

// IsAuthFailure reports whether an error of Open means that a password is wrong or missing.
func IsAuthFailure(err error) bool {
	rejected, ok := errors.AsType[*conn.RejectedError](err)
	if !ok {
		return false
	}
	return strings.HasPrefix(rejected.Reply, "WRONGPASS") || strings.HasPrefix(rejected.Reply, "NOAUTH")
}

func isOutOfMemory(err error) bool {
	rejected, ok := errors.AsType[*conn.RejectedError](err)
	return ok && strings.HasPrefix(rejected.Reply, "OOM ")
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
