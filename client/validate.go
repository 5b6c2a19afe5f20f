package client

import (
	"context"
	"fmt"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/semaphore"
)

// Change is a command for [Client.Validate].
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

// ChangeError reports the first change that the server has rejected.
type ChangeError struct {
	Index int // among the changes
	Err   *Error
}

// Error returns the server's reply.
func (e *ChangeError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *ChangeError) Unwrap() error { return e.Err }

// Validate has the server check changes, but does not make them. It finds what the server rejects whatever the state of
// the semaphores: a missing permission, a value above the server's limits, and what Redis mode does not support. It
// reports the first such change as a *ChangeError.
//
// It needs permission for MULTI, because the server checks a command when it is queued in a transaction.
func (c *Client) Validate(ctx context.Context, changes ...Change) error {
	for _, change := range changes {
		if len(change.args) == 0 {
			return fmt.Errorf("%w: a Change is empty", ErrInvalid)
		}
		if err := checkSize([][]any{change.args}); err != nil {
			return err
		}
	}

	for first := 0; first < len(changes); first += semaphore.MaxBatch {
		chunk := changes[first:min(first+semaphore.MaxBatch, len(changes))]

		// The transaction has a connection of its own, and closing that discards it. On the shared connection, a renewal
		// could slip into it.
		queue := func(socket *resp.Conn) (any, error) { return queueChanges(socket, chunk) }
		reply, err := c.failover.execSlow(ctx, readOnly, probeReady, queue)
		if err != nil {
			return err
		}

		var replies arrayOf[any]
		if err := decode(reply, &replies); err != nil {
			return err
		}
		for i, reply := range replies {
			if text, rejected := reply.(resp.Error); rejected {
				return &ChangeError{Index: first + i, Err: parseError(string(text))}
			}
		}
	}
	return nil
}

// queueChanges is an exchange that starts a transaction. It returns the replies to the changes as an array, or the reply
// to MULTI if that is an error.
func queueChanges(socket *resp.Conn, changes []Change) (any, error) {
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

		// Such an error is not about the change, and execSlow retries after it.
		if text, failed := replies[i].(resp.Error); failed && isTemporary(parseError(string(text))) {
			return text, nil
		}
	}
	return replies, nil
}
