package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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

// revise runs a command that changes the settings of a semaphore, and decodes its reply.
//
// It is a compare-and-set on the semaphore's revision, although the caller's change does not depend on what was read.
// Its purpose is to make late copies harmless: once an attempt has succeeded, the revision is higher than the one that any
// attempt has named. So a copy that arrives later cannot undo a later change.
func revise[T any](ctx context.Context, c *Client, name string, args []any) (T, error) {
	var value T
	var conflicts retries
	uncertain := false // an attempt may have been applied
	for {
		info, err := c.Info(ctx, name)
		if isDenied(err) {
			value, err = query[T](ctx, c, idempotent, args...) // the user may change the semaphore, but not read it
			return value, finalError(err, uncertain)
		}
		if err != nil {
			return value, finalError(err, uncertain)
		}

		guarded := slices.Concat(args, []any{"IFREVISION", info.Revision})
		result, err := c.failover.exec(ctx, ordinary, idempotent, guarded)
		if err != nil {
			return value, finalError(err, uncertain)
		}
		err = decode(result.replies[0], &value)
		if !errors.Is(err, ErrConflict) {
			return value, err
		}

		// Another change came first. That can be a copy of this attempt whose reply was lost.
		uncertain = uncertain || result.uncertain
		exhausted := conflicts.recordFailure(c.failover.limit)
		if exhausted && uncertain {
			return value, fmt.Errorf("%w: other changes kept coming first: %s", ErrUncertain, err.Error())
		}
		if exhausted {
			return value, fmt.Errorf("other changes kept coming first: %w", err)
		}

		// With equal pauses, concurrent callers would collide again, and only one of them would succeed in each round.
		if err := sleep(ctx, rand.N(retryDelay)); err != nil {
			return value, finalError(err, uncertain)
		}
	}
}
