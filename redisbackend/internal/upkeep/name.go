package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

const (
	// maxFormer is how many earlier names are kept.
	maxFormer = 16
	// maxSnapshotAge is how old the last snapshot of a Redis with default settings can be.
	maxSnapshotAge = time.Hour
)

// An origin says how the data in Redis relates to what the server knew before.
type origin int

const (
	sameData  origin = iota // or an earlier state of it, or what a new server has begun on the emptied Redis
	emptied                 // Redis had nothing, and this server has named it
	otherData               // it existed beside the server's data, so the server's copy does not belong into it
)

// A lineage is the value of the key Layout.Birth: these numbers, with spaces between them. Missing ones are 0.
type lineage struct {
	name          int64   // the stamp at which the data began; a server never changes a name that it finds
	namelessUntil int64   // when it got that name, if it had semaphores by then, as from a release that gave none
	former        []int64 // the earlier names of the same data, which an old snapshot can bring back
}

func parseLineage(value string) lineage {
	var numbers []int64
	for field := range strings.FieldsSeq(value + " 0 0") {
		number, _ := strconv.ParseInt(field, 10, 64)
		numbers = append(numbers, number)
	}
	former := slices.DeleteFunc(numbers[2:], func(name int64) bool { return name == 0 })
	return lineage{name: numbers[0], namelessUntil: numbers[1], former: former}
}

func (l lineage) String() string {
	return strings.Trim(fmt.Sprint(append([]int64{l.name, l.namelessUntil}, l.former...)), "[]")
}

func (l lineage) has(name int64) bool { return name == l.name || slices.Contains(l.former, name) }

// including returns l with the names of other among its former ones.
func (l lineage) including(other lineage) lineage {
	former := slices.Concat(l.former, other.former, []int64{other.name})
	former = slices.DeleteFunc(former, func(name int64) bool { return name == 0 || name == l.name })
	slices.Sort(former)
	former = slices.Compact(former)
	l.former = former[max(0, len(former)-maxFormer):]
	return l
}

// dataName tells the server's data from that of another Redis.
type dataName struct {
	registry Registry
	// hasRevision reports whether the server's copy has this revision of a semaphore.
	hasRevision func(name string, revision int64) bool
	// hasKeptWrites is the method of conn.Client.
	hasKeptWrites func(context.Context) bool

	current lineage // zero before the first check
	seenAt  int64   // a stamp at which Redis had current
	founded int64   // see script.Begin
}

// check reads the name in Redis, or gives the data one. The server then belongs to that data. stamp precedes the call,
// and lacksOwn says whether the server's watermark shows a loss.
func (d *dataName) check(ctx context.Context, stamp int64, lacksOwn bool) (origin, error) {
	key := d.registry.Layout.Birth()
	found := sameData
	value, err := d.registry.Client.Get(ctx, key).Result()
	if errors.Is(err, redis.Nil) {
		value, found, err = d.give(ctx, stamp, lacksOwn)
	}
	if conn.IsMigrating(err) {
		return sameData, nil // a stuck hash slot must not stop the others
	}
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", key, err)
	}

	stored := parseLineage(value)
	isOwn, err := d.isOwn(ctx, stored, stamp)
	if err != nil {
		return 0, fmt.Errorf("identify the data: %w", err)
	}
	if !isOwn {
		d.current = lineage{}
		d.founded = 0
		found = otherData
	}

	d.current = stored.including(d.current)
	d.seenAt = stamp
	if !slices.Equal(d.current.former, stored.former) {
		d.registry.Client.Set(ctx, key, d.current.String(), 0) // for later servers; the next check tries again
	}
	return found, nil
}

// isOwn reports whether the server's copy belongs into the stored data.
func (d *dataName) isOwn(ctx context.Context, stored lineage, now int64) (bool, error) {
	switch {
	case d.seenAt == 0, d.current.has(stored.name), stored.has(d.current.name):
		return true, nil
	case stored.name > d.seenAt:
		// It began after this server's data had vanished. Otherwise the empty Redis of a new server would win.
		d.founded = stored.name
		return true, nil
	case d.hasKeptWrites(ctx):
		return true, nil // only the name was lost, and a new server has given another
	case stored.namelessUntil <= d.seenAt:
		return false, nil
	}

	// It had no name when the server's data vanished, so it may be a snapshot from before that got one. If a flush has
	// removed its semaphores since, it is as good as an empty Redis.
	states, err := d.oldestStates(ctx)
	if len(states) == 0 || d.knowsAny(states) {
		return true, err
	}
	predates := now-d.current.namelessUntil < maxSnapshotAge.Microseconds()
	for _, state := range states {
		predates = predates && state.UsedAt() < d.current.namelessUntil
	}
	return predates, err
}

// knowsAny reports whether the server's copy has one of the states. A revision is a stamp, so only a copy has the same.
func (d *dataName) knowsAny(states map[string]script.State) bool {
	for name, state := range states {
		if d.hasRevision(name, state.Revision()) {
			return true
		}
	}
	return false
}

// give names data that has no name, unless another server is quicker. It returns the value that Redis has afterwards.
// Redis may be empty, may have evicted the key, or may have data from a release that gave no names.
func (d *dataName) give(ctx context.Context, stamp int64, lacksOwn bool) (string, origin, error) {
	given := d.current
	found := sameData
	if d.seenAt == 0 || (lacksOwn && !d.hasKeptWrites(ctx)) {
		states, err := d.oldestStates(ctx)
		if err != nil {
			return "", 0, err
		}
		switch {
		case len(states) == 0:
			given.name = cmp.Or(given.name, stamp)
			found = emptied
		case d.seenAt > 0 && d.knowsAny(states):
			// The data is this server's, so it keeps its name. After another flush, a new one would look like other data.
		default:
			given = lineage{name: stamp, namelessUntil: stamp}
			for _, state := range states {
				given.name = min(given.name, state.Revision()) // the data is at least as old
			}
		}
	}

	other, err := d.registry.Client.Do(ctx, "SET", d.registry.Layout.Birth(), given.String(), "NX", "GET").Text()
	if errors.Is(err, redis.Nil) || redis.IsOOMError(err) { // a full Redis gets the name in a later check
		return given.String(), found, nil
	}
	return other, sameData, err
}

// oldestStates returns the states of the first semaphores in the registry. It leaves out those in moving hash slots.
func (d *dataName) oldestStates(ctx context.Context) (map[string]script.State, error) {
	for page, err := range d.registry.pages(ctx) {
		if err != nil {
			return nil, err
		}
		states, err := d.registry.states(ctx, page.Keys)
		maps.DeleteFunc(states, func(_ string, state script.State) bool { return !state.Exists() })
		if err != nil || len(states) > 0 {
			return states, err
		}
	}
	return nil, nil
}
