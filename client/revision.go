package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/semserver/semserver/internal/wakeup"
)

// ResizeIfUnchanged is like [Client.Resize], for a change that depends on the current settings. It changes the semaphore
// that info describes only if that still has the revision of info.
//
// Otherwise it returns ErrConflict, and the caller must read the semaphore again. The change that has come first can be a
// copy of this one, whose reply was lost.
// Unstable: it may change in any release.
func (c *Client) ResizeIfUnchanged(ctx context.Context, info Info, capacity int64, settings Settings) (Usage, error) {
	args := append(resizeArgs(info.Name, capacity, settings), "IFREVISION", info.Revision)
	return query[Usage](ctx, c, idempotent, args...)
}

// GroupChange is one of the changes of SetGroups.
// Unstable: it may change in any release.
type GroupChange struct {
	Group    string
	Override GroupOverride
}

// SetGroups is like [Client.SetGroup] for many groups, each of which it must get only once. It sends the changes in one
// pipeline, so keep their number in the hundreds. It returns how many the server has confirmed. An error belongs to the next
// change, and those after it may have been made too.
// Unstable: it may change in any release.
func (c *Client) SetGroups(ctx context.Context, name string, changes []GroupChange) (confirmed int, err error) {
	commands := make([][]any, len(changes))
	for i, change := range changes {
		commands[i] = change.Override.AppendArgs("SEM.GROUP", name, change.Group)
	}

	window := len(commands)
	for confirmed < len(commands) {
		replies, err := reviseChain(ctx, c, name, commands[confirmed:min(confirmed+window, len(commands))])
		if err != nil {
			return confirmed, err
		}

		// A chain breaks if the server splits the pipeline, or if another change comes between. The first rejected command then
		// leads the next chain, where its error counts.
		accepted := slices.IndexFunc(replies, isError)
		if accepted < 0 {
			accepted = len(replies)
		}
		confirmed += accepted
		window = 2 * accepted // keeps the rejected commands in proportion to the accepted ones
	}
	return confirmed, nil
}

func isError(reply any) bool {
	_, ok := reply.(*Error)
	return ok
}

// revise runs a command that changes the settings of a semaphore, and decodes its reply.
func revise[T any](ctx context.Context, c *Client, name string, args []any) (T, error) {
	var value T
	replies, err := reviseChain(ctx, c, name, [][]any{args})
	if err != nil {
		return value, err
	}
	err = decode(replies[0], &value)
	return value, err
}

// reviseChain runs commands that change the settings of a semaphore, until the first of them succeeds or fails for good. It
// returns the replies, of which the first is no error. The other commands must take the option CHAINED.
//
// It is a compare-and-set on the semaphore's revision, although the caller's change does not depend on what was read.
// Its purpose is to make late copies harmless: once an attempt has succeeded, the revision is higher than the one that any
// attempt has named. So a copy that arrives later cannot undo a later change.
func reviseChain(ctx context.Context, c *Client, name string, commands [][]any) ([]any, error) {
	var conflicts retries
	uncertain := false // an attempt may have been applied
	for {
		info, err := c.Info(ctx, name)
		guarded := !isDenied(err) // the user may be allowed to change the semaphore, but not to read it
		if err != nil && guarded {
			return nil, finalError(err, uncertain)
		}

		attempt := commands
		if guarded {
			attempt = withRevision(commands, info.Revision)
		}
		result, err := c.failover.exec(ctx, ordinary, idempotent, attempt...)
		if err != nil {
			return nil, finalError(err, uncertain)
		}
		err = decode(result.replies[0], new(any))
		if err == nil {
			return result.replies, nil
		}
		if !guarded || !errors.Is(err, ErrConflict) {
			return nil, err
		}

		// Another change came first. That can be a copy of this attempt whose reply was lost.
		uncertain = uncertain || result.uncertain
		exhausted := conflicts.recordFailure(c.failover.limit)
		if exhausted && uncertain {
			return nil, fmt.Errorf("%w: other changes kept coming first: %s", ErrUncertain, err.Error())
		}
		if exhausted {
			return nil, fmt.Errorf("other changes kept coming first: %w", err)
		}

		// With equal pauses, concurrent callers would collide again, and only one of them would succeed in each round.
		if !wakeup.Sleep(ctx, rand.N(retryDelay), nil) {
			return nil, finalError(context.Cause(ctx), uncertain)
		}
	}
}

// withRevision returns copies of the commands that one revision guards.
func withRevision(commands [][]any, revision int64) [][]any {
	guarded := make([][]any, len(commands))
	for i, args := range commands {
		guarded[i] = slices.Concat(args, []any{"IFREVISION", revision})
		if i > 0 {
			guarded[i] = append(guarded[i], "CHAINED")
		}
	}
	return guarded
}
