package redisbackend

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/semaphore"
)

const (
	// The low scoreBits bits of a cursor are the lowest score to return. The high bits select the registry key.
	scoreBits = 39
	// keysPerPage is how many registry keys of a Redis Cluster are read for one page.
	keysPerPage = 512
)

// registry lists the semaphores. Its keys are ZSETs of names, scored in the order of creation.
type registry struct {
	client redis.UniversalClient
	keys   []string
	// maxScores maps a key to the highest score that the method page reads from that key. It may be nil.
	maxScores map[string]float64
	// skipMigrating, if set, makes page leave out the keys whose hash slots are being moved. page then calls it.
	skipMigrating func()
}

// scan answers SEM.SCAN. While Redis is unavailable, it retries for hold, counted from began.
func (r registry) scan(ctx context.Context, s semaphore.Scan, began time.Time, hold time.Duration) semaphore.Reply {
	ctx, cancel := context.WithDeadline(ctx, began.Add(hold))
	defer cancel()
	for {
		page, err := r.page(ctx, s.Cursor, s.Count)
		if err == nil {
			return semaphore.Reply{Value: page}
		}
		if rejected := rejection(err); rejected != nil {
			return semaphore.Reply{Err: rejected}
		}
		if isMigrating(err) && time.Since(began) > maxMigration {
			return semaphore.Reply{Err: migrationError(err)}
		}
		if !sleep(ctx, tickInterval) {
			return semaphore.Reply{Err: errUnavailable}
		}
	}
}

// page returns up to count names. As with SCAN, a page can be empty although more follow.
func (r registry) page(ctx context.Context, cursor uint64, count int) (*semaphore.KeyPage, error) {
	first := int(cursor >> scoreBits)
	end := min(first+keysPerPage, len(r.keys))
	minScore := cursor & (1<<scoreBits - 1)

	pipe := r.client.Pipeline()
	var reads []*redis.ZSliceCmd
	for i := first; i < end; i++ {
		var maxScore any = "inf"
		if score, limited := r.maxScores[r.keys[i]]; limited {
			maxScore = score
		}
		reads = append(reads, pipe.ZRangeArgsWithScores(ctx, redis.ZRangeArgs{
			Key:     r.keys[i],
			ByScore: true,
			Start:   minScore,
			Stop:    maxScore,
			Count:   int64(count + 1), // the extra name is where the next page starts
		}))
		minScore = 0 // the cursor's score concerns only its own key
	}
	_, err := pipe.Exec(ctx)
	if r.skipMigrating != nil && isMigrating(err) {
		r.skipMigrating()
	} else if err != nil {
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
	if end < len(r.keys) {
		page.Next = uint64(end) << scoreBits
	}
	return page, nil
}
