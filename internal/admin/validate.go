package admin

import (
	"context"
	"net"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/semaphore"
)

// Change is a command for [Validate] or [Send].
type Change []any

// CreateChange returns the change that [client.Client.Create] makes.
func CreateChange(name string, capacity int64, options client.CreateOptions) Change {
	return options.AppendArgs("SEM.CREATE", name, capacity)
}

// ResizeChange returns the change that [client.Client.Resize] makes.
func ResizeChange(name string, capacity int64, settings client.Settings) Change {
	if capacity == client.KeepCapacity {
		return settings.AppendArgs("SEM.RESIZE", name)
	}
	return settings.AppendArgs("SEM.RESIZE", name, capacity)
}

// GroupChange returns the change that [client.Client.SetGroup] makes.
func GroupChange(name, group string, override client.GroupOverride) Change {
	return override.AppendArgs("SEM.GROUP", name, group)
}

// Send makes a change without naming a revision. It is not repeated after a lost reply.
func Send(ctx context.Context, c *client.Client, change Change) error {
	_, err := query[any](ctx, c, client.ConnOptions{}, change...)
	return err
}

// ChangeError reports the first change that the server has rejected.
type ChangeError struct {
	Index int   // among the changes
	Err   error // a *client.Error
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
func Validate(ctx context.Context, c *client.Client, changes ...Change) error {
	for first := 0; first < len(changes); first += semaphore.MaxBatch {
		batch := changes[first:min(first+semaphore.MaxBatch, len(changes))]

		// Closing the connection discards the transaction.
		queue := func(conn net.Conn) error { return queueChanges(resp.NewConn(conn), batch, first) }
		if err := c.WithConn(ctx, client.ConnOptions{Repeat: true}, queue); err != nil {
			return err
		}
	}
	return nil
}

// queueChanges starts a transaction with a batch of changes, which begins at the index first.
func queueChanges(socket *resp.Conn, batch []Change, first int) error {
	// Wait for this reply. If MULTI is denied, the server would run pipelined changes at once.
	if _, err := do(socket, "MULTI"); err != nil {
		return err
	}

	for _, change := range batch {
		socket.Queue(change...)
	}
	if err := socket.Flush(); err != nil {
		return err
	}

	for i := range batch {
		reply, err := socket.Receive()
		if err != nil {
			return err
		}
		if text, rejected := reply.(resp.Error); rejected {
			return &ChangeError{Index: first + i, Err: replyError(text)}
		}
	}
	return nil
}
