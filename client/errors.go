package client

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Error is an error reply from a server. errors.Is compares only the code, so a program can test for
// any code of the command reference:
//
//	errors.Is(err, &client.Error{Code: "NOPERM"})
type Error struct {
	Code    string // the first word of the reply, such as NOSEM
	Message string // the rest, whose wording may change in any release
}

// Error returns the reply as the server sent it.
func (e *Error) Error() string { return e.Code + " " + e.Message }

// Is reports whether target is an *Error with the same code.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Code == e.Code
}

// parseError parses the text of an error reply.
func parseError(text string) *Error {
	code, message, _ := strings.Cut(text, " ")
	return &Error{Code: code, Message: message}
}

// Errors of any request. ErrUnavailable and ErrRejected also wrap the error of each server that was tried, which
// can be an *Error. So test for these two before testing for an *Error.
var (
	// ErrUnavailable means that no server was reachable and ready within Config.RetryTimeout.
	ErrUnavailable = errors.New("no server is available")
	// ErrRejected means that the login, protected mode, TLS, the protocol or the permissions of a Unix socket
	// prevent a connection. This is a configuration error, so it never fails open.
	ErrRejected = errors.New("the connection was rejected")
	// ErrUncertain means that a change was sent but its reply was lost.
	ErrUncertain = errors.New("the request may or may not have been applied")
	// ErrInvalid means that the arguments or the Config are invalid. Nothing was sent.
	ErrInvalid = errors.New("invalid argument")
	// ErrClosed means that Client.Close was called.
	ErrClosed = errors.New("client is closed")
)

// Errors of Acquire and Do.
var (
	// ErrNoPermit means that no permit became free within Wait, or that the wait was canceled
	// on the server. The error is a *NoPermitError.
	ErrNoPermit = errors.New("no permit available")
	// ErrQueueFull is a kind of ErrNoPermit. The queue has reached its limit, so the request did not wait.
	ErrQueueFull = fmt.Errorf("%w without waiting", ErrNoPermit)
	// ErrHolderInUse means that another process is using the holder ID of an Exclusive request.
	ErrHolderInUse = errors.New("the holder ID is in use by another process")
)

// Common error replies, for use with errors.Is. The reply itself has a more specific message.
var (
	// ErrNoSemaphore means that the semaphore does not exist.
	ErrNoSemaphore = &Error{Code: "NOSEM", Message: "no such semaphore"}
	// ErrConflict means that the request contradicts the semaphore's settings, or what the holder already has.
	// From Resize, SetGroup or Pause, it means that other changes kept coming first.
	ErrConflict = &Error{Code: "CONFLICT", Message: "the request conflicts with the semaphore's state"}
	// ErrTooMany means that the request is too large to ever be granted.
	ErrTooMany = &Error{Code: "TOOMANY", Message: "the request exceeds the capacity, the group limit or the budget"}
	// ErrInUse means that Delete has found permits that are held.
	ErrInUse = &Error{Code: "INUSE", Message: "permits of this semaphore are held"}
	// ErrOutOfMemory means that the server has no memory for a new holder, waiter or semaphore. It never fails open.
	ErrOutOfMemory = &Error{Code: "OOM", Message: "the server has reached its memory quota"}
	// ErrSuperseded means that a newer request with the same holder ID has replaced this one in the queue.
	ErrSuperseded = &Error{Code: "SUPERSEDED", Message: "a newer request from the same holder has replaced this one"}
)

// Error replies that the client handles itself.
var (
	errBadArgument    = &Error{Code: "ERR"}
	errNoPermission   = &Error{Code: "NOPERM"}
	errQueueFull      = &Error{Code: "QUEUEFULL"}
	errUnblocked      = &Error{Code: "UNBLOCKED"}
	errMaxClients     = &Error{Code: "MAXCLIENTS"}
	errClusterDown    = &Error{Code: "CLUSTERDOWN"} // the command was not applied
	errShutdown       = &Error{Code: "SHUTDOWN"}    // the command was not applied
	errUnknownOutcome = &Error{Code: "UNCERTAIN"}   // the command may have been applied
)

// isTemporary reports whether err is an error reply that is worth a retry, here or on another server.
func isTemporary(err error) bool {
	return errors.Is(err, errClusterDown) || errors.Is(err, errShutdown) || errors.Is(err, errUnknownOutcome)
}

// isConnectionError reports whether err means that no server has answered the request.
func isConnectionError(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrRejected)
}

// isUnanswered reports whether a change has been given up without a final reply from a server.
func isUnanswered(err error) bool { return isConnectionError(err) || errors.Is(err, ErrUncertain) }

// unavailable wraps the latest failure of a request in ErrUnavailable.
func unavailable(cause error) error { return fmt.Errorf("%w: %w", ErrUnavailable, cause) }

// isBadArgument reports whether the server has rejected a command with ERR. It excludes errors of connecting,
// which can wrap an ERR from the handshake.
func isBadArgument(err error) bool {
	return errors.Is(err, errBadArgument) && !isConnectionError(err)
}

// isDenied is like isBadArgument, for a command that the user may not run.
func isDenied(err error) bool {
	return errors.Is(err, errNoPermission) && !isConnectionError(err)
}

// mayBeApplied reports whether a command that was sent and failed with err may have had an effect.
func mayBeApplied(err error) bool {
	return !errors.Is(err, errClusterDown) && !errors.Is(err, errShutdown)
}

// NoPermitError reports that a request ended without a permit. It matches ErrNoPermit.
type NoPermitError struct {
	Name string // the semaphore's name
	// WaitReason is the limit that was in the way when the request ended. It is WaitNone if the server has named none,
	// as with ErrQueueFull.
	WaitReason WaitReason
	// RetryAfter is how long a pause, a rate or a budget still prevents a grant. Others may be served first after that.
	// It is 0 if the server does not know when a retry can succeed.
	RetryAfter time.Duration
	Reason     error // is or wraps ErrNoPermit or ErrQueueFull
}

// Error returns Reason and, if they are known, the limit and the time until a retry.
func (e *NoPermitError) Error() string {
	text := e.Reason.Error()
	if e.WaitReason != WaitNone && e.WaitReason != "" {
		text += "; reason: " + string(e.WaitReason)
	}
	if e.RetryAfter > 0 {
		text += "; retry in " + e.RetryAfter.String()
	}
	return text
}

// Unwrap returns the reason.
func (e *NoPermitError) Unwrap() error { return e.Reason }

// Reasons why a permit ended. Use errors.Is on Permit.Err or on the cause of the permit's context.
var (
	// ErrReleased means that Release, ReleaseAsync, ReleaseAt or Detach was called.
	ErrReleased = errors.New("permit released")
	// ErrNotHeld means that another client released or took over the permit, or deleted the semaphore.
	ErrNotHeld = errors.New("the server reports that it is no longer held")
	// ErrNotRenewed means that no renewal succeeded before the lease ran out.
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	// ErrMaxHold means that the permit reached the semaphore's MAXHOLD. If the server has refused a renewal, because
	// MAXHOLD was lowered, the error matches ErrNotHeld too. Others then get the permit at its release, or when its lease ends.
	ErrMaxHold = errors.New("it reached the maximum hold time (MAXHOLD)")
)

// LostError reports that a permit ended before it was released.
type LostError struct {
	Name   string // the semaphore's name
	Holder string
	Token  int64
	Reason error // wraps ErrNotHeld, ErrNotRenewed, ErrMaxHold or ErrClosed
}

// Error names the semaphore and the reason.
func (e *LostError) Error() string {
	return fmt.Sprintf("lost the permit for %q: %v", e.Name, e.Reason)
}

// Unwrap returns the reason.
func (e *LostError) Unwrap() error { return e.Reason }
