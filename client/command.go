package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const (
	// retryDelay is the pause before a request is resent on the same connection.
	retryDelay = 100 * time.Millisecond

	// slowTimeout is the least time that a slow command gets. It exceeds the five seconds for which
	// a server holds a request during an election.
	slowTimeout = 6 * time.Second
)

// effect says what it means if the reply to a command is lost.
type effect int

const (
	reads      effect = iota // nothing
	idempotent               // it may have been applied, and is safe to repeat
	once                     // it may have been applied, and must not be repeated
)

// answer is the result of exec.
type answer struct {
	replies  []any         // a value or an *Error for each command
	sentAt   time.Duration // of the attempt that was answered
	repeated bool          // an earlier attempt may have been applied
}

// exec sends short commands on the shared connection, and repeats all of them until a server answers.
// They must be safe to repeat.
func (f *failover) exec(ctx context.Context, effect effect, commands ...[]any) (answer, error) {
	var a answer
	var retries retries
	for ctx.Err() == nil {
		conn, err := f.connection(ctx)
		if err != nil {
			return a, giveUp(err, a.repeated && effect != reads)
		}

		a.sentAt = f.limit.now()
		a.replies, err = conn.roundTrip(ctx, ordinary, commands...)
		lost := err != nil
		if !lost {
			err = firstTemporary(conn, a.replies)
		}
		if err == nil {
			return a, nil
		}
		if ctx.Err() != nil {
			break
		}
		if f.ctx.Err() != nil {
			return a, ErrClosed
		}

		a.repeated = a.repeated || lost || mayBeApplied(err)
		if retries.fail(f.limit) {
			return a, giveUp(fmt.Errorf("%w: %w", ErrUnavailable, err), a.repeated && effect != reads)
		}
		if conn.ctx.Err() == nil {
			_ = sleep(ctx, retryDelay) // the loop checks ctx
		}
	}
	return a, context.Cause(ctx)
}

// firstTemporary returns the first reply that is worth a retry, or nil.
func firstTemporary(conn *connection, replies []any) error {
	for _, reply := range replies {
		if err, ok := reply.(error); ok && isTemporary(err) {
			return fmt.Errorf("%s: %w", conn.addr, err)
		}
	}
	return nil
}

// execSlow sends a command on a connection of its own. On the shared one, it would delay renewals,
// and look like a dead server.
func (f *failover) execSlow(ctx context.Context, effect effect, probe string, args []any) (any, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(f.ctx, func() { cancel(ErrClosed) })
	defer stop()

	state, _ := f.current()
	search := f.newSearch(state.index)
	uncertain := false
	for f.ctx.Err() == nil {
		socket, _, err := search.server().dial(ctx, probe)
		if err == nil {
			var reply any
			reply, err = callOnce(ctx, socket, max(slowTimeout, f.limit.timeout), args)
			if err == nil {
				return reply, nil
			}
			uncertain = uncertain || effect != reads && mayBeApplied(err)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		outage := search.fail(fmt.Errorf("%s: %w", search.server().addr, err))
		if outage || uncertain && effect == once {
			return nil, giveUp(search.summary(), uncertain)
		}
		if err := sleep(ctx, search.backoff()); err != nil {
			return nil, err
		}
	}
	return nil, ErrClosed
}

// callOnce sends one command and closes the socket. The reply is a value or a final *Error.
func callOnce(ctx context.Context, socket *resp.Conn, timeout time.Duration, args []any) (any, error) {
	defer socket.Abort()
	stop := context.AfterFunc(ctx, socket.Abort)
	defer stop()

	socket.SetDeadline(time.Now().Add(timeout))
	reply, err := socket.Do(args...)
	text, failed := reply.(resp.Error)
	if !failed {
		return reply, err
	}
	rejected := parseError(string(text))
	if isTemporary(rejected) {
		return nil, rejected
	}
	return rejected, nil
}

// giveUp returns the error for a command that no server has answered.
func giveUp(err error, uncertain bool) error {
	if uncertain && (errors.Is(err, ErrUnavailable) || errors.Is(err, ErrRejected)) {
		// Do not wrap err. A caller may take ErrUnavailable to mean that nothing was changed.
		return fmt.Errorf("%w: %s", ErrUncertain, err.Error())
	}
	return err
}

// query runs a short command and decodes its reply.
func query[T any](ctx context.Context, c *Client, effect effect, args ...any) (T, error) {
	var result T
	a, err := c.failover.exec(ctx, effect, args)
	if err != nil {
		return result, err
	}
	err = decode(a.replies[0], &result)
	return result, err
}

// querySlow is like query, for a command that can take seconds. The probe selects the servers that qualify.
func querySlow[T any](ctx context.Context, c *Client, effect effect, probe string, args ...any) (T, error) {
	var result T
	reply, err := c.failover.execSlow(ctx, effect, probe, args)
	if err != nil {
		return result, err
	}
	err = decode(reply, &result)
	return result, err
}
