package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// concurrentUpdates is how many semaphores are changed at a time. Their commands share the server's writes to disk.
const concurrentUpdates = 128

// outcome is the result of changing one semaphore.
type outcome[R any] struct {
	change  *R     // what has changed, even with an error; nil if nothing has
	unknown string // the semaphore's name if it may have changed. Invariant: implies an error and no change.
	err     error
}

// ForEach calls do for many items at a time, and reports the results like [Plan.Apply]. name returns the semaphore of an item.
// It skips one that has been deleted.
func ForEach[T, R any](
	ctx context.Context, items []T, name func(T) string, do func(context.Context, T) (R, error), done func(T, R) error,
) (unknown []string, err error) {
	apply := func(ctx context.Context, item T) outcome[R] {
		result, err := do(ctx, item)
		switch {
		case err == nil:
			return outcome[R]{change: &result}
		case errors.Is(err, client.ErrNoSemaphore):
			return outcome[R]{}
		case errors.Is(err, client.ErrUncertain):
			return outcome[R]{unknown: name(item), err: err}
		default:
			return outcome[R]{err: fmt.Errorf("%s: %w", termtext.Quote(name(item)), err)}
		}
	}
	return applyInBatches(ctx, items, apply, done)
}

// applyInBatches calls apply for each of the items, and passes the changes to applied in the order of the items. It works on
// a batch of items at a time, and stops after the first batch with an error. applied has then seen all that was changed,
// apart from the semaphores in unknown, which may have been changed too.
//
// When ctx ends, it still finishes the current batch, because a canceled command has an unknown outcome.
func applyInBatches[T, R any](
	ctx context.Context, items []T, apply func(context.Context, T) outcome[R], applied func(T, R) error,
) (unknown []string, err error) {
	for batch := range slices.Chunk(items, concurrentUpdates) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}

		outcomes := make([]outcome[R], len(batch))
		var updates sync.WaitGroup
		for i, item := range batch {
			updates.Go(func() { outcomes[i] = apply(context.WithoutCancel(ctx), item) })
		}
		updates.Wait()

		var firstErr error
		for _, o := range outcomes {
			firstErr = cmp.Or(firstErr, o.err)
			if o.unknown != "" {
				unknown = append(unknown, o.unknown)
			}
		}

		for i, o := range outcomes {
			if o.change == nil {
				continue
			}
			if err := applied(batch[i], *o.change); err != nil {
				return unknown, errors.Join(firstErr, err)
			}
		}
		if firstErr != nil {
			return unknown, firstErr
		}
	}
	return nil, nil
}
