package client

import (
	"context"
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

	// maxTextBytes is far more than the server allows for a name, and far less than it allows for a command.
	maxTextBytes = 64 << 10
)

// effect says what it means if the reply to a command is lost.
type effect int

const (
	readOnly   effect = iota // nothing was changed that matters to the caller
	idempotent               // the command may have been applied, and is safe to repeat
	atMostOnce               // the command may have been applied, and must not be repeated
)

// execResult is the result of exec.
type execResult struct {
	replies  []any         // a value or an *Error for each command
	sentAt   time.Duration // of the attempt that was answered
	repeated bool          // an earlier attempt may have changed something
}

// exec sends short commands on the shared connection, and repeats all of them until a server answers.
// Their effect must not be atMostOnce.
func (f *failover) exec(ctx context.Context, class class, effect effect, commands ...[]any) (execResult, error) {
	var result execResult
	if err := checkSize(commands); err != nil {
		return result, err
	}

	var retries retries
	for ctx.Err() == nil {
		conn, err := f.connection(ctx)
		if err != nil {
			return result, giveUp(err, result.repeated)
		}

		result.sentAt = f.limit.now()
		result.replies, err = conn.roundTrip(ctx, class, commands...)
		replyLost := err != nil
		if !replyLost {
			err = firstTemporary(conn, result.replies)
		}
		switch {
		case err == nil:
			return result, nil
		case ctx.Err() != nil:
			return result, context.Cause(ctx)
		case f.ctx.Err() != nil:
			return result, ErrClosed
		}

		// If the reply is lost, err says why the connection failed, and nothing about these commands.
		if effect != readOnly && (replyLost || mayBeApplied(err)) {
			result.repeated = true
		}
		if retries.fail(f.limit) {
			return result, giveUp(unavailable(err), result.repeated)
		}

		// After a disconnect, the failover paces the attempts.
		if conn.ctx.Err() == nil {
			_ = sleep(ctx, retryDelay) // the loop checks ctx
		}
	}
	return result, context.Cause(ctx)
}

// checkSize rejects a text for which the server would close the connection that all requests share.
func checkSize(commands [][]any) error {
	for _, command := range commands {
		for _, arg := range command {
			if text, ok := arg.(string); ok && len(text) > maxTextBytes {
				return fmt.Errorf("%w: a text of %d bytes is too long", ErrInvalid, len(text))
			}
		}
	}
	return nil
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
	timeout := max(slowTimeout, f.limit.timeout)
	uncertain := false // an attempt may have changed something
	for f.ctx.Err() == nil {
		socket, _, err := search.server().dial(ctx, probe)
		sent := err == nil
		var reply any
		if sent {
			reply, err = callOnce(ctx, socket, timeout, args)
		}
		if err == nil {
			return reply, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		if sent && effect != readOnly && mayBeApplied(err) {
			uncertain = true
		}
		unsafeToRepeat := uncertain && effect == atMostOnce
		outage := search.fail(err)
		if outage || unsafeToRepeat {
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
	if err != nil {
		return nil, err
	}
	text, failed := reply.(resp.Error)
	if !failed {
		return reply, nil
	}

	errorReply := parseError(string(text))
	if isTemporary(errorReply) {
		return nil, errorReply
	}
	return errorReply, nil
}

// giveUp returns the error for a command that no server has answered.
func giveUp(err error, uncertain bool) error {
	if uncertain && isConnectionError(err) {
		// Do not wrap err. A caller may take ErrUnavailable to mean that nothing was changed.
		return fmt.Errorf("%w: %s", ErrUncertain, err.Error())
	}
	return err
}

// query runs a short command and decodes its reply.
func query[T any](ctx context.Context, c *Client, effect effect, args ...any) (T, error) {
	var value T
	result, err := c.failover.exec(ctx, ordinary, effect, args)
	if err != nil {
		return value, err
	}
	err = decode(result.replies[0], &value)
	return value, err
}

// querySlow is like query, for a command that can take seconds. The probe selects the servers that qualify.
func querySlow[T any](ctx context.Context, c *Client, effect effect, probe string, args ...any) (T, error) {
	var value T
	reply, err := c.failover.execSlow(ctx, effect, probe, args)
	if err != nil {
		return value, err
	}
	err = decode(reply, &value)
	return value, err
}
