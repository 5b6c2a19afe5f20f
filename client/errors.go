package client

import (
	"errors"
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// Error is an error reply from a server. errors.Is compares only the code.
type Error = semaphore.Error

// Errors of any request. The first three also wrap the error of each server that was tried,
// so test for them before testing for an *Error.
var (
	// ErrUnavailable means that no server was reachable and ready within Config.RetryTimeout.
	ErrUnavailable = errors.New("no server is available")
	// ErrRejected means that protected mode or a TLS problem prevents every connection.
	// This is a configuration error, so the client does not retry.
	ErrRejected = errors.New("all servers rejected the connection")
	// ErrUncertain means that a change was sent but its reply was lost.
	ErrUncertain = errors.New("the request may or may not have been applied")
	// ErrInvalid means that the arguments are invalid. Nothing was sent.
	ErrInvalid = errors.New("invalid request")
	// ErrClosed means that Client.Close was called.
	ErrClosed = errors.New("client is closed")
)

// Errors of Acquire and Do.
var (
	// ErrNoPermit means that no permit became free within Wait, or that the wait was canceled
	// with SEM.CANCEL.
	ErrNoPermit = errors.New("no permit available")
	// ErrHolderInUse means that another process is using the holder ID of an Exclusive request.
	ErrHolderInUse = errors.New("the holder ID is in use by another process")
)

// Common error replies, for use with errors.Is.
var (
	ErrNoSemaphore = semaphore.ErrNoSemaphore
	ErrConflict    = &Error{Code: semaphore.CodeConflict, Message: "the request conflicts with the semaphore's state"}
	ErrTooMany     = &Error{Code: semaphore.CodeTooMany, Message: "more permits than the capacity, the group limit or the rate"}
	ErrInUse       = semaphore.ErrInUse
	ErrQueueFull   = semaphore.ErrQueueFull
	ErrSuperseded  = semaphore.ErrSuperseded
	ErrUnblocked   = semaphore.ErrUnblocked

	errBadArgument = &Error{Code: semaphore.CodeInvalid}
	errNoPerm      = &Error{Code: "NOPERM"}
)

// Reasons why a permit ended. Use errors.Is on Permit.Err or on the cause of the permit's context.
var (
	// ErrReleased means that Release, ReleaseAt or Detach was called.
	ErrReleased = errors.New("permit released")
	// ErrNotHeld means that another client released or took over the permit, or deleted the semaphore.
	ErrNotHeld = errors.New("the server reports that it is no longer held")
	// ErrNotRenewed means that no renewal succeeded before the lease ran out.
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	// ErrMaxHold means that the permit reached the semaphore's MAXHOLD.
	ErrMaxHold = errors.New("it reached the maximum hold time (MAXHOLD)")
)

// LostError reports that a permit ended before it was released.
type LostError struct {
	Name   string // of the semaphore
	Holder string
	Token  int64
	Reason error // wraps ErrNotHeld, ErrNotRenewed or ErrMaxHold
}

// Error names the semaphore and the reason.
func (e *LostError) Error() string {
	return fmt.Sprintf("lost the permit for %q: %v", e.Name, e.Reason)
}

// Unwrap returns the reason.
func (e *LostError) Unwrap() error { return e.Reason }
