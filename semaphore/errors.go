package semaphore

import (
	"fmt"
	"strings"
)

// Code is the first word of an error on the wire; clients branch on it.
type Code string

// The error codes, grouped by what a client can conclude.
const (
	// The request was rejected and changed nothing.
	CodeInvalid   Code = "ERR"       // invalid argument for this semaphore
	CodeNoSem     Code = "NOSEM"     // no such semaphore
	CodeConflict  Code = "CONFLICT"  // the request contradicts the semaphore's settings or revision, or the holder's grant or wait
	CodeTooMany   Code = "TOOMANY"   // more permits than the capacity, the group limit or the rate
	CodeInUse     Code = "INUSE"     // the semaphore cannot be deleted while held, or the holder has another owner
	CodeQueueFull Code = "QUEUEFULL" // the wait queue is full
	CodeOOM       Code = "OOM"       // the state has reached --max-memory, or Redis its maxmemory
	CodeBusy      Code = "BUSY"      // other large requests came first; unlike CodeDown, this is no outage
	CodeWrongType Code = "WRONGTYPE" // a Redis key has an unexpected type (Redis mode)
	CodeBackend   Code = "BACKEND"   // Redis rejected the request

	// A wait ended without a grant.
	CodeSuperseded Code = "SUPERSEDED" // replaced by a newer request of the same holder
	CodeUnblocked  Code = "UNBLOCKED"  // CLIENT UNBLOCK … ERROR
	CodeShutdown   Code = "SHUTDOWN"   // the server is shutting down

	// The server closes the connection without reading a request.
	CodeMaxClients Code = "MAXCLIENTS" // too many connections; retry later or on another server

	// The backend is unavailable.
	CodeDown      Code = "CLUSTERDOWN" // certainly not applied; safe to retry
	CodeUncertain Code = "UNCERTAIN"   // possibly applied; retry with the same holder
)

// Error is an error as sent to the client. errors.Is compares only the codes.
type Error struct {
	Code    Code
	Message string
}

// Error returns the code and the message, as on the wire.
func (e *Error) Error() string { return string(e.Code) + " " + e.Message }

// Is reports whether target is an Error with the same code.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// ParseError parses the text that Error.Error returns.
func ParseError(text string) *Error {
	code, message, _ := strings.Cut(text, " ")
	return &Error{Code: Code(code), Message: message}
}

// Errorf returns an Error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Errors with a fixed message.
var (
	ErrNoSemaphore = &Error{CodeNoSem, "no such semaphore"}
	ErrInUse       = &Error{CodeInUse, "permits of this semaphore are held; add FORCE to delete it anyway"}
	ErrHolderInUse = &Error{CodeInUse, "another process uses this holder ID; use a new HOLDER, or add FRESH to take it over"}
	ErrRevision    = &Error{CodeConflict, "the semaphore has changed since this revision; read it again with SEM.INFO"}
	ErrQueueFull   = &Error{CodeQueueFull, "the queue has reached --max-waiters"}
	ErrOutOfMemory = &Error{CodeOOM, "the semaphores have reached --max-memory; the request was not applied"}
	ErrSuperseded  = &Error{CodeSuperseded, "a newer request from the same holder has replaced this one in the queue"}
	ErrUnblocked   = &Error{CodeUnblocked, "client unblocked via CLIENT UNBLOCK"}
	ErrShutdown    = &Error{CodeShutdown, "the server is stopping; retry at another one"}
	ErrDown        = &Error{CodeDown, "no leader can be reached; the request was not applied"}
)

// Forms of ErrNoSemaphore that name the fix for one kind of request.
var (
	ErrNoSemaphoreToAcquire = &Error{CodeNoSem, "no such semaphore; add CAPACITY to create it"}
	ErrNoSemaphoreToChange  = &Error{CodeNoSem, "no such semaphore; check the name, or create it first"}

	// ErrNoSemaphoreForGroup does not suggest CAPACITY, which is easily taken for the limit of the group.
	ErrNoSemaphoreForGroup = &Error{CodeNoSem, "no such semaphore; create it first, with a capacity for all groups and a GROUPLIMIT for each"}
)

// OutOfRange returns the error for an argument that is negative or too large.
func OutOfRange(name string) *Error { return Errorf(CodeInvalid, "%s is out of range", name) }

// TooManyWaiters returns the error for an Acquire whose group already has limit waiters. limit is the lower of the
// request's MAXWAITERS and the semaphore's.
func TooManyWaiters(limit int64) *Error {
	return Errorf(CodeQueueFull, "the queue has reached MAXWAITERS (%d)", limit)
}

// Uncertain returns the error for a holder's request that may or may not have been applied.
func Uncertain(holder string) *Error {
	return Errorf(CodeUncertain, "holder %s (outcome unknown): retry with this HOLDER, or send SEM.CANCEL and then SEM.RELEASE", holder)
}

// UncertainAbout is like Uncertain for a request that has no holder.
func UncertainAbout(key string) *Error {
	return Errorf(CodeUncertain, "outcome unknown; check SEM.INFO %q before you retry", key)
}
