package redisbackend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// An origin says how the data in Redis relates to what the server knew before.
type origin int

const (
	sameData    origin = iota // or an earlier state of it
	emptied                   // Redis had nothing, and this server has named it
	youngerData               // a new server has begun it on the emptied Redis
	otherData                 // it existed beside the server's data, so the server's copy does not belong into it
)

// dataName tells the server's data from that of another Redis. The name of data is the stamp at which it began, and is
// stored in the key Layout.Birth. A server never changes a name that it finds. It is safe for concurrent use.
type dataName struct {
	layout *script.Layout
	// knows reports whether the server's copy has this revision of a semaphore.
	knows func(name string, revision int64) bool

	mu      sync.Mutex
	current int64   // 0 before the first check
	former  []int64 // the earlier names of the same data, which an old snapshot can bring back
	seenAt  int64   // a stamp at which Redis had current
}

// check reads the name in Redis, or gives the data one. The server then belongs to that data.
func (d *dataName) check(ctx context.Context, check conn.Check) (origin, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	isEmptied := false
	stored, err := check.Redis.Get(ctx, d.layout.Birth()).Int64()
	if errors.Is(err, redis.Nil) {
		stored, isEmptied, err = d.give(ctx, check)
	}
	if isMigrating(err) {
		return sameData, nil // a stuck hash slot must not stop the others
	}
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", d.layout.Birth(), err)
	}

	previous := d.current
	lastSeenAt := d.seenAt
	d.current = stored
	d.seenAt = check.Stamp
	switch {
	case isEmptied:
		return emptied, nil
	case previous == 0, stored == previous:
		return sameData, nil
	case slices.Contains(d.former, stored):
		d.former = append(d.former, previous)
		return sameData, nil
	case stored > lastSeenAt:
		d.former = append(d.former, previous)
		return youngerData, nil
	default:
		d.former = nil
		return otherData, nil
	}
}

// give names data that has no name, unless another server is quicker. It returns the name that Redis has afterwards.
func (d *dataName) give(ctx context.Context, check conn.Check) (name int64, isEmptied bool, err error) {
	name, isEmptied, err = d.choose(ctx, check)
	if err != nil {
		return 0, false, err
	}

	other, err := check.Redis.Do(ctx, "SET", d.layout.Birth(), name, "NX", "GET").Int64()
	if errors.Is(err, redis.Nil) || redis.IsOOMError(err) { // a full Redis gets the name in a later check
		return name, isEmptied, nil
	}
	return other, false, err
}

// choose returns the name for data that has none. Redis may be empty, may have evicted the key, or may have data from a
// release that gave no names.
func (d *dataName) choose(ctx context.Context, check conn.Check) (name int64, isEmptied bool, err error) {
	if d.current != 0 && !check.IsLost {
		return d.current, false, nil
	}

	sample, err := sampleRevisions(ctx, check.Redis, d.layout)
	if err != nil {
		return 0, false, err
	}
	if len(sample) == 0 {
		return cmp.Or(d.current, check.Stamp), true, nil
	}

	// A revision is a stamp too. So no other data has the same, and the data is at least as old.
	oldest := check.Stamp
	for key, revision := range sample {
		if d.current != 0 && d.knows(key, revision) {
			return d.current, false, nil
		}
		oldest = min(oldest, revision)
	}
	return oldest, false, nil
}

// sampleRevisions returns the revisions of the oldest semaphores, by name. It is empty only if Redis has none.
func sampleRevisions(ctx context.Context, client redis.UniversalClient, layout *script.Layout) (map[string]int64, error) {
	errEnough := errors.New("the sample is complete")
	sample := map[string]int64{}
	reader := newWalker(client, layout)
	err := reader.walk(ctx, func(page *semaphore.KeyPage) error {
		states, err := reader.states(ctx, page.Keys)
		if err != nil {
			return err
		}
		for name, state := range states {
			if state.Exists() {
				sample[name] = state.Revision()
			}
		}
		if len(sample) > 0 {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return sample, nil
	}
	return sample, err
}
