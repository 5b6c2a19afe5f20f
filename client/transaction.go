package client

import (
	"context"
	"fmt"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/semaphore"
)

// MaxChanges is the largest number of changes in one transaction.
const MaxChanges = semaphore.MaxBatch

// Change is one step of a transaction. See [Client.Commit].
type Change struct{ args []any }

// CreateChange returns the change that [Client.Create] makes.
func CreateChange(name string, capacity int64, options CreateOptions) Change {
	return Change{createArgs(name, capacity, options)}
}

// ResizeChange returns the change that [Client.Resize] makes.
func ResizeChange(name string, capacity int64, settings Settings) Change {
	return Change{resizeArgs(name, capacity, settings)}
}

// GroupChange returns the change that [Client.SetGroup] makes.
func GroupChange(name, group string, override GroupOverride) Change {
	return Change{groupArgs(name, group, override)}
}

// ChangeError reports the first change of a transaction that the server has rejected.
type ChangeError struct {
	Index int // among the changes
	Err   *Error
}

// Error returns the server's reply.
func (e *ChangeError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ChangeError) Unwrap() error { return e.Err }

// Commit makes up to MaxChanges changes in order. In cluster mode, no other request runs in between. So a new semaphore
// is never used without the overrides of its groups.
//
// A rejected change is reported as a *ChangeError. If [Client.Validate] would have found it, nothing is changed.
// Otherwise the other changes are made, because there is no rollback.
//
// After a lost reply, Commit repeats all changes. It needs permission for MULTI and EXEC.
func (c *Client) Commit(ctx context.Context, changes ...Change) error {
	return c.transact(ctx, idempotent, changes)
}

// Validate is like Commit, but changes nothing. It finds what the server rejects whatever the state of the semaphores: a
// missing permission, a value above the server's limits, and what Redis mode does not support.
func (c *Client) Validate(ctx context.Context, changes ...Change) error {
	return c.transact(ctx, readOnly, changes)
}

// transact queues the changes, and executes them unless effect is readOnly. It uses a connection of its own. On the
// shared one, a renewal could slip into the transaction.
func (c *Client) transact(ctx context.Context, effect effect, changes []Change) error {
	if len(changes) > MaxChanges {
		return fmt.Errorf("%w: a transaction has at most %d changes, not %d", ErrInvalid, MaxChanges, len(changes))
	}
	for _, change := range changes {
		if len(change.args) == 0 {
			return fmt.Errorf("%w: a Change is empty", ErrInvalid)
		}
		if err := checkSize([][]any{change.args}); err != nil {
			return err
		}
	}

	reply, err := c.failover.execSlow(ctx, effect, probeReady, func(socket *resp.Conn) (any, error) {
		rejection, err := queueChanges(socket, changes)
		if err != nil || rejection != nil {
			return rejection, err
		}
		if effect == readOnly {
			return nil, nil // closing the connection discards the transaction
		}
		return execChanges(socket)
	})
	if rejection, rejected := reply.(error); rejected {
		return rejection
	}
	return err
}

// queueChanges starts a transaction, and returns the first rejection, or nil. As for any exchange, a rejection is a reply
// and ends the request, whereas err leads to a retry.
func queueChanges(socket *resp.Conn, changes []Change) (rejection any, err error) {
	// Wait for this reply. If MULTI is denied, the server would run pipelined changes at once.
	reply, err := socket.Do("MULTI")
	if _, denied := reply.(resp.Error); denied || err != nil {
		return reply, err
	}

	for _, change := range changes {
		socket.Queue(change.args...)
	}
	if err := socket.Flush(); err != nil {
		return nil, err
	}

	replies := make([]any, len(changes))
	for i := range replies {
		replies[i], err = socket.Receive()
		if err != nil {
			return nil, err
		}
	}
	return firstRejection(replies)
}

// execChanges executes the transaction, and returns the first rejection, or nil.
func execChanges(socket *resp.Conn) (rejection any, err error) {
	reply, err := socket.Do("EXEC")
	replies, executed := reply.([]any)
	if !executed {
		return reply, err
	}
	return firstRejection(replies)
}

// firstRejection returns a *ChangeError for the first error among the replies, or nil. If any of them is worth a retry,
// it returns that as err instead.
func firstRejection(replies []any) (rejection any, err error) {
	var temporary error
	partlyApplied := false
	for i, reply := range replies {
		text, failed := reply.(resp.Error)
		if !failed {
			partlyApplied = true
			continue
		}

		errorReply := parseError(string(text))
		if isTemporary(errorReply) {
			temporary = errorReply
			partlyApplied = partlyApplied || mayBeApplied(errorReply)
		} else if rejection == nil {
			rejection = &ChangeError{Index: i, Err: errorReply}
		}
	}

	if temporary != nil && partlyApplied {
		// In Redis mode, CLUSTERDOWN speaks only for its own change. It must not pass for the outcome of all.
		return nil, &Error{Code: errUnknownOutcome.Code, Message: "a part of the transaction has failed: " + temporary.Error()}
	}
	return rejection, temporary
}
