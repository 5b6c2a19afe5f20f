package redisbackend

import (
	"errors"
	"strings"

	"github.com/semserver/semserver/redisbackend/internal/conn"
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
	if conn.IsRejected(err, "WRONGTYPE ", "OOM ") {
		return semaphore.ParseError(rejected.Reply)
	}
	return semaphore.Errorf(semaphore.CodeBackend, "Redis rejected the request: %s", rejected.Reply)
}

// migrationError converts an error for which conn.IsMigrating is true into the error that the client gets.
func migrationError(err error) error {
	return semaphore.Errorf(semaphore.CodeDown, "%s; the request was not applied", oneLine(err))
}

// IsAuthFailure reports whether an error of Open means that a password is wrong or missing.
func IsAuthFailure(err error) bool { return conn.IsRejected(err, "WRONGPASS", "NOAUTH") }

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
