package redisbackend

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// walkBatch is the number of semaphores that a background task reads in one round trip.
const walkBatch = 500

// A walker makes one pass over all semaphores for a background task.
type walker struct {
	registry
	layout     *script.Layout
	hasSkipped bool // it has left out semaphores whose hash slots were being moved
}

func newWalker(client redis.UniversalClient, layout *script.Layout) *walker {
	w := &walker{layout: layout}
	w.registry = registry{
		client:        client,
		keys:          layout.Registries(),
		maxScores:     map[string]float64{},
		skipMigrating: func() { w.hasSkipped = true },
	}
	return w
}

// walk calls visit with each page of names, until that fails.
func (w *walker) walk(ctx context.Context, visit func(*semaphore.KeyPage) error) error {
	var cursor uint64
	for {
		// Leave newly created semaphores to the next pass. If clients created them as fast as this pass visits them, the
		// pass would never end. Semaphores that become idle after their visit would then never be deleted.
		if err := w.endAtNewest(ctx, cursor); err != nil {
			return err
		}
		page, err := w.page(ctx, cursor, walkBatch)
		if err != nil {
			return err
		}
		if err := visit(page); err != nil {
			return err
		}

		cursor = page.Next
		if cursor == 0 {
			return nil
		}
	}
}

// endAtNewest makes page ignore the names that are added to the cursor's key from now on. Only the first call for a
// key has an effect.
func (w *walker) endAtNewest(ctx context.Context, cursor uint64) error {
	key := w.keys[cursor>>scoreBits]
	if _, limited := w.maxScores[key]; limited {
		return nil
	}
	newest, err := w.client.ZRangeWithScores(ctx, key, -1, -1).Result()
	if err != nil && !isMigrating(err) {
		return fmt.Errorf("read registry: %w", conn.Classify(err))
	}
	if len(newest) > 0 {
		w.maxScores[key] = newest[0].Score
	}
	return nil
}

// states reads the states of semaphores. It leaves out those that it cannot read.
func (w *walker) states(ctx context.Context, names []string) (map[string]script.State, error) {
	reads := make([]*redis.StringCmd, len(names))
	pipe := w.client.Pipeline()
	for i, name := range names {
		reads[i] = pipe.HGet(ctx, w.layout.Meta(name), script.StateField)
	}
	_, _ = pipe.Exec(ctx) // each command has its own error

	states := make(map[string]script.State, len(names))
	for i, read := range reads {
		err := read.Err()
		switch {
		case err == nil, errors.Is(err, redis.Nil):
			states[names[i]] = script.State(read.Val())
		case isMigrating(err):
			w.hasSkipped = true
		case !concernsOneKey(err):
			return nil, fmt.Errorf("read state: %w", conn.Classify(err))
		}
	}
	return states, nil
}

// inUse returns those of the semaphores that are not disposable at a stamp.
func (w *walker) inUse(ctx context.Context, names []string, stamp int64) ([]string, error) {
	states, err := w.states(ctx, names)
	if err != nil {
		return nil, err
	}
	var inUse []string
	for name, state := range states {
		if !state.IsDisposable(stamp) {
			inUse = append(inUse, name)
		}
	}
	return inUse, nil
}

// concernsOneKey reports whether a plain read has failed for a reason that must not end a pass: a missing field, a slot
// migration, or a rejection such as WRONGTYPE.
func concernsOneKey(err error) bool {
	return errors.Is(err, redis.Nil) || isMigrating(err) || rejection(conn.Classify(err)) != nil
}
