package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
)

// An origin says how the data in Redis relates to what the server knew before.
type origin int

const (
	sameData  origin = iota // or an earlier state of it, or what a new server has begun on the emptied Redis
	emptied                 // Redis had nothing, and this server has named it
	otherData               // it existed beside the server's data, so the server's copy does not belong into it
)

// dataName tells the server's data from that of another Redis. The name of data is the stamp at which it began, and is
// stored in the key Layout.Birth. A server never changes a name that it finds.
type dataName struct {
	registry Registry
	// hasRevision reports whether the server's copy has this revision of a semaphore.
	hasRevision func(name string, revision int64) bool
	// hasKeptWrites is the method of conn.Client.
	hasKeptWrites func(context.Context) bool

	current int64   // 0 before the first check
	former  []int64 // the earlier names of the same data, which an old snapshot can bring back
	seenAt  int64   // a stamp at which Redis had current
	founded int64   // see script.Begin
}

// check reads the name in Redis, or gives the data one. The server then belongs to that data. stamp precedes the call,
// and lacksOwn says whether the server's watermark shows a loss.
func (d *dataName) check(ctx context.Context, stamp int64, lacksOwn bool) (origin, error) {
	key := d.registry.Layout.Birth()
	found := sameData
	stored, err := d.registry.Client.Get(ctx, key).Int64()
	if errors.Is(err, redis.Nil) {
		stored, found, err = d.give(ctx, stamp, lacksOwn)
	}
	if conn.IsMigrating(err) {
		return sameData, nil // a stuck hash slot must not stop the others
	}
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", key, err)
	}

	switch {
	case d.current == 0, stored == d.current:
	case slices.Contains(d.former, stored):
		d.former = append(d.former, d.current)
	case stored > d.seenAt:
		// It began after this server's data had vanished. Otherwise the empty Redis of a new server would win.
		d.former = append(d.former, d.current)
		d.founded = stored
	case d.hasKeptWrites(ctx):
		// Only the name was lost, and a new server has given another.
		d.former = append(d.former, d.current)
	default:
		d.former = nil
		d.founded = 0
		found = otherData
	}
	d.current = stored
	d.seenAt = stamp
	return found, nil
}

// give names data that has no name, unless another server is quicker. It returns the name that Redis has afterwards.
// Redis may be empty, may have evicted the key, or may have data from a release that gave no names.
func (d *dataName) give(ctx context.Context, stamp int64, lacksOwn bool) (int64, origin, error) {
	name := d.current
	found := sameData
	if name == 0 || (lacksOwn && !d.hasKeptWrites(ctx)) {
		revisions, err := d.oldestRevisions(ctx)
		if err != nil {
			return 0, 0, err
		}
		name = d.nameFor(revisions, stamp)
		if len(revisions) == 0 {
			found = emptied
		}
	}

	other, err := d.registry.Client.Do(ctx, "SET", d.registry.Layout.Birth(), name, "NX", "GET").Int64()
	if errors.Is(err, redis.Nil) || redis.IsOOMError(err) { // a full Redis gets the name in a later check
		return name, found, nil
	}
	return other, sameData, err
}

// nameFor returns the name of data that has these revisions. A revision is a stamp too. So no other data has the same,
// and the data is at least as old.
func (d *dataName) nameFor(revisions map[string]int64, now int64) int64 {
	if len(revisions) == 0 {
		return cmp.Or(d.current, now)
	}
	oldest := now
	for key, revision := range revisions {
		if d.current != 0 && d.hasRevision(key, revision) {
			return d.current
		}
		oldest = min(oldest, revision)
	}
	return oldest
}

// oldestRevisions returns the revisions of the first semaphores in the registry. It is empty only if Redis has none.
func (d *dataName) oldestRevisions(ctx context.Context) (map[string]int64, error) {
	revisions := map[string]int64{}
	for page, err := range d.registry.pages(ctx) {
		if err != nil {
			return nil, err
		}
		states, err := d.registry.states(ctx, page.Keys)
		if err != nil {
			return nil, err
		}
		for name, state := range states {
			if state.Exists() {
				revisions[name] = state.Revision()
			}
		}
		if len(revisions) > 0 {
			break
		}
	}
	return revisions, nil
}
