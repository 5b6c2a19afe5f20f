package upkeep

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

const (
	// The low scoreBits bits of a cursor are the lowest score to return. The high bits select the registry key.
	scoreBits = 39
	// keysPerPage is how many registry keys of a Redis Cluster are read for one page.
	keysPerPage = 512
)

// A Registry lists the semaphores. Its keys are ZSETs of names, scored in the order of creation.
type Registry struct {
	Client redis.UniversalClient
	Layout *script.Layout

	// maxScores is set for a walk. It maps a key to the highest score that Page reads from that key. Page then also leaves
	// out the keys whose hash slots are being moved.
	maxScores map[string]float64
}

// Page returns up to count names. As with SCAN, a page can be empty although more follow.
func (r Registry) Page(ctx context.Context, cursor uint64, count int) (*semaphore.KeyPage, error) {
	keys := r.Layout.Registries()
	first := int(cursor >> scoreBits)
	end := min(first+keysPerPage, len(keys))
	minScore := cursor & (1<<scoreBits - 1)

	pipe := r.Client.Pipeline()
	var reads []*redis.ZSliceCmd
	for i := first; i < end; i++ {
		var maxScore any = "inf"
		if score, limited := r.maxScores[keys[i]]; limited {
			maxScore = score
		}
		reads = append(reads, pipe.ZRangeArgsWithScores(ctx, redis.ZRangeArgs{
			Key:     keys[i],
			ByScore: true,
			Start:   minScore,
			Stop:    maxScore,
			Count:   int64(count + 1), // the extra name is where the next page starts
		}))
		minScore = 0 // the cursor's score concerns only its own key
	}
	_, err := pipe.Exec(ctx)
	isSkipped := r.maxScores != nil && conn.IsMigrating(err)
	if err != nil && !isSkipped {
		return nil, fmt.Errorf("read registry: %w", conn.Classify(err))
	}

	page := &semaphore.KeyPage{}
	for i, read := range reads {
		for _, entry := range read.Val() {
			if len(page.Keys) == count {
				page.Next = uint64(first+i)<<scoreBits | uint64(entry.Score)
				return page, nil
			}
			page.Keys = append(page.Keys, entry.Member.(string))
		}
	}
	if end < len(keys) {
		page.Next = uint64(end) << scoreBits
	}
	return page, nil
}

// pages yields all names, or else an error.
func (r Registry) pages(ctx context.Context) iter.Seq2[*semaphore.KeyPage, error] {
	return func(yield func(*semaphore.KeyPage, error) bool) {
		r.maxScores = map[string]float64{}
		var cursor uint64
		for {
			// Leave newly created semaphores to the next walk. If clients created them as fast as this one visits them, it
			// would never end. Semaphores that become idle after their visit would then never be deleted.
			if err := r.endAtNewest(ctx, cursor); err != nil {
				yield(nil, err)
				return
			}
			page, err := r.Page(ctx, cursor, walkBatch)
			if !yield(page, err) || err != nil || page.Next == 0 {
				return
			}
			cursor = page.Next
		}
	}
}

// endAtNewest makes Page ignore the names that are added to the cursor's key from now on. Only the first call for a
// key has an effect.
func (r Registry) endAtNewest(ctx context.Context, cursor uint64) error {
	key := r.Layout.Registries()[cursor>>scoreBits]
	if _, limited := r.maxScores[key]; limited {
		return nil
	}
	newest, err := r.Client.ZRangeWithScores(ctx, key, -1, -1).Result()
	if err != nil && !conn.IsMigrating(err) {
		return fmt.Errorf("read registry: %w", conn.Classify(err))
	}
	if len(newest) > 0 {
		r.maxScores[key] = newest[0].Score
	}
	return nil
}

// states reads the states of semaphores. It leaves out those whose hash slots are being moved, and those that have
// caused the error.
func (r Registry) states(ctx context.Context, names []string) (map[string]script.State, error) {
	reads := make([]*redis.StringCmd, len(names))
	pipe := r.Client.Pipeline()
	for i, name := range names {
		reads[i] = pipe.HGet(ctx, r.Layout.Meta(name), script.StateField)
	}
	_, _ = pipe.Exec(ctx) // each command has its own error

	var failure error
	states := make(map[string]script.State, len(names))
	for i, read := range reads {
		err := read.Err()
		switch {
		case conn.IsMigrating(err):
		case err == nil, concernsOneKey(err):
			states[names[i]] = script.State(read.Val())
		default:
			failure = fmt.Errorf("read state: %w", conn.Classify(err))
		}
	}
	return states, failure
}

// concernsOneKey reports whether a plain read has failed for a reason that must not end a walk: a missing field, a slot
// migration, or a key of the wrong type.
func concernsOneKey(err error) bool {
	return errors.Is(err, redis.Nil) || conn.IsMigrating(err) || redis.HasErrorPrefix(err, "WRONGTYPE")
}
