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

	// minSlowTimeout is the minimum timeout of one attempt in execSlow. During an election, a server can take
	// five seconds to answer.
	minSlowTimeout = 6 * time.Second

	// maxTextBytes limits each string argument; see checkSize. No valid name comes near it, and it is far below
	// the size at which the server closes the connection.
	maxTextBytes = 64 << 10
)

// effect says whether a command changes anything, and so whether the client may repeat it after a lost reply.
//
// The first copy can still arrive after the second has succeeded, for example when a frozen server resumes. By then, the
// caller may have made a later change. So a command counts as idempotent only if it names what it applies to, such as a
// token, or if its late copy is listed under "What is not guaranteed" in docs/concepts/guarantees.md.
type effect int

const (
	readOnly   effect = iota // changes nothing that matters to the caller
	idempotent               // changes something, and is safe to repeat
	atMostOnce               // changes something, and must not be repeated
)

// execResult is the result of exec.
type execResult struct {
	replies   []any         // a value or an *Error for each command
	sentAt    time.Duration // when the attempt that got these replies was sent
	uncertain bool          // an earlier attempt may have been applied
}

// exec sends commands on the shared connection, so they must be ones that the server answers quickly. If one
// fails temporarily, exec repeats all of them until the retry timeout. If their effect is atMostOnce, it does so only
// while they have certainly not been applied.
func (f *failover) exec(ctx context.Context, class class, effect effect, commands ...[]any) (execResult, error) {
	var result execResult
	if err := checkSize(commands); err != nil {
		return result, err
	}

	var retries retries
	for ctx.Err() == nil {
		conn, err := f.connection(ctx)
		if err != nil {
			return result, finalError(err, result.uncertain)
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

		// Check replyLost first. If the connection has failed, err can be a CLUSTERDOWN or SHUTDOWN that
		// answered some other command. That says nothing about whether ours were applied.
		if effect != readOnly && (replyLost || mayBeApplied(err)) {
			result.uncertain = true
		}
		unsafeToRepeat := result.uncertain && effect == atMostOnce
		exhausted := retries.recordFailure(f.limit)
		if exhausted || unsafeToRepeat {
			return result, finalError(unavailable(err), result.uncertain)
		}

		// Pause only before a retry on the same connection. Reconnecting has its own backoff.
		if conn.ctx.Err() == nil {
			_ = sleep(ctx, retryDelay) // the loop checks ctx
		}
	}
	return result, context.Cause(ctx)
}

// checkSize rejects oversized string arguments. The server closes the connection if a command is too large, and
// that would disturb all other requests of the client.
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

// firstTemporary returns the first error among the replies that is worth a retry, or nil.
func firstTemporary(conn *connection, replies []any) error {
	for _, reply := range replies {
		if err, ok := reply.(error); ok && isTemporary(err) {
			return fmt.Errorf("%s: %w", conn.addr, err)
		}
	}
	return nil
}

// exchange sends a command on a socket, and returns its reply as resp.Conn.Do does.
type exchange func(socket *resp.Conn) (any, error)

// execSlow sends a command that can take seconds, on a new connection to the first server that passes probe. On the
// shared connection, the command would delay renewals and make the health check fail.
func (f *failover) execSlow(ctx context.Context, effect effect, probe string, command exchange) (any, error) {
	// Client.Close interrupts the command too.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(f.ctx, func() { cancel(ErrClosed) })
	defer stop()

	state, _ := f.current()
	search := f.newSearch(state.index)
	timeout := max(minSlowTimeout, f.limit.timeout)
	uncertain := false // an attempt may have been applied
	for f.ctx.Err() == nil {
		socket, _, err := search.server().dial(ctx, probe)
		sent := err == nil
		var reply any
		if sent {
			reply, err = callOnce(ctx, socket, timeout, command)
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
		outage := search.recordFailure(err)
		if outage || unsafeToRepeat {
			return nil, finalError(search.summary(), uncertain)
		}
		if err := sleep(ctx, search.backoff()); err != nil {
			return nil, err
		}
	}
	return nil, ErrClosed
}

// callOnce sends one command and closes the socket. It returns an error only if a retry may help. Any other error
// from the server is returned as the reply, of type *Error.
func callOnce(ctx context.Context, socket *resp.Conn, timeout time.Duration, command exchange) (any, error) {
	defer socket.Abort()
	stop := context.AfterFunc(ctx, socket.Abort)
	defer stop()

	socket.SetDeadline(time.Now().Add(timeout))
	reply, err := command(socket)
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

// finalError returns the error for a command that is not retried any more. That is ErrUncertain if an attempt may
// have been applied and no server has answered since, and otherwise err.
func finalError(err error, uncertain bool) error {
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

// querySlow is like query, for a command that can take seconds. See execSlow.
func querySlow[T any](ctx context.Context, c *Client, effect effect, probe string, args ...any) (T, error) {
	var value T
	command := func(socket *resp.Conn) (any, error) { return socket.Do(args...) }
	reply, err := c.failover.execSlow(ctx, effect, probe, command)
	if err != nil {
		return value, err
	}
	err = decode(reply, &value)
	return value, err
}
