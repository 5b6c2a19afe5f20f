package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/semserver/semserver/internal/resp"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// retryDelay is the pause before a request is resent on the same connection.
	retryDelay = 100 * time.Millisecond

	// minConnTimeout is the minimum timeout of one attempt in WithConn. During an election, a server can take
	// five seconds to answer.
	minConnTimeout = 6 * time.Second

	// maxTextBytes limits each string argument; see checkSize. No valid name comes near it, and it is far below
	// the size at which the server closes the connection.
	maxTextBytes = 64 << 10
)

// effect says whether a command changes anything, and so whether the client may repeat it after a lost reply.
//
// The first copy can still arrive after the second has succeeded, for example when a frozen server resumes. By then, the
// caller may have made a later change. So a command counts as idempotent only if it names what it applies to, such as a
// fencing token, or if docs/reference/rules.md says what its late copy does.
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
			wakeup.Sleep(ctx, retryDelay, nil) // the loop checks ctx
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

// ConnOptions are the optional arguments of WithConn.
// Unstable: it may change in any release.
type ConnOptions struct {
	// Repeat allows another attempt after one that may have been applied. ErrUnavailable then does not mean that nothing was
	// changed. Without Repeat, WithConn returns ErrUncertain after such an attempt.
	Repeat bool

	// WithoutLeader also accepts a server that cannot grant permits, for example because its cluster has no quorum.
	WithoutLeader bool
}

// WithConn calls f with a new connection to a server, and then closes that. It is for the commands that have no method, such
// as SEM.NODE and MULTI. The connection is logged in, and speaks RESP2. Its deadline, which f may change, is
// Config.RetryTimeout away, or at least six seconds. It is closed early if ctx ends.
//
// f must return an error reply as an [*Error]. WithConn returns that, unless it is temporary like CLUSTERDOWN. After a
// temporary or any other error, it tries the next server, until Config.RetryTimeout.
// Unstable: it may change in any release.
func (c *Client) WithConn(ctx context.Context, options ConnOptions, f func(net.Conn) error) error {
	// Client.Close interrupts the command too.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(c.failover.ctx, func() { cancel(ErrClosed) })
	defer stop()

	probe := probeReady
	if options.WithoutLeader {
		probe = probeAlive
	}

	state, _ := c.failover.current()
	search := c.failover.newSearch(state.index)
	timeout := max(minConnTimeout, c.failover.limit.timeout)
	for c.failover.ctx.Err() == nil {
		socket, _, err := search.server().dial(ctx, probe)
		connected := err == nil
		if connected {
			err = useSocket(ctx, socket, timeout, f)
			_, isReply := errors.AsType[*Error](err)
			if err == nil || (isReply && !isTemporary(err)) {
				return err
			}
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		unsafeToRepeat := connected && mayBeApplied(err) && !options.Repeat
		outage := search.recordFailure(err)
		if outage || unsafeToRepeat {
			return finalError(search.summary(), unsafeToRepeat)
		}
		if !wakeup.Sleep(ctx, search.backoff(), nil) {
			return context.Cause(ctx)
		}
	}
	return ErrClosed
}

// useSocket calls f, and closes the socket when f returns or ctx ends.
func useSocket(ctx context.Context, socket *resp.Conn, timeout time.Duration, f func(net.Conn) error) error {
	defer socket.Abort()
	stop := context.AfterFunc(ctx, socket.Abort)
	defer stop()

	socket.SetDeadline(time.Now().Add(timeout))
	return f(socket.Conn) // the handshake has left nothing in the buffers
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
