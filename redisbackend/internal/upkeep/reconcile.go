package upkeep

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// The reconciler is the part of a walk that maintains the semaphores that no client is using. It expires leases, removes
// idle semaphores, and finds the permits that raw clients have lost or added.

// tryLock reports whether this server is the next reconciler. The lock only saves work; several at once are safe.
func (k *Keeper) tryLock(ctx context.Context) (bool, error) {
	ttl := k.WalkEvery * 9 / 10 // it expires in time for the next walk
	err := k.client.Redis().Do(ctx, "SET", k.layout.ReconcilerLock(), k.Caller.ID, "NX", "PX", ttl.Milliseconds()).Err()
	switch {
	case errors.Is(err, redis.Nil):
		return false, nil
	case redis.IsOOMError(err):
		return true, nil // the reconciler can free memory, so it runs without the lock
	case conn.IsMigrating(err):
		return true, nil // the lock's hash slot is being moved, but the other slots still need it
	case err != nil:
		return false, fmt.Errorf("take the reconciler's lock: %w", err)
	default:
		return true, nil
	}
}

// extendLock keeps the lock for at least d.
func (k *Keeper) extendLock(ctx context.Context, d time.Duration) error {
	err := k.client.Redis().Do(ctx, "PEXPIRE", k.layout.ReconcilerLock(), d.Milliseconds(), "GT").Err()
	if err != nil && !conn.IsMigrating(err) {
		return fmt.Errorf("extend the reconciler's lock: %w", err)
	}
	return nil
}

// reconcile maintains those of the semaphores that need it, given their states.
func (k *Keeper) reconcile(ctx context.Context, states map[string]script.State) error {
	due, err := k.probe(ctx, states)
	if err != nil {
		return fmt.Errorf("probe semaphores: %w", err)
	}
	k.Metrics.Deleted.Add(float64(k.maintain(due)))
	return nil
}

// probe reads semaphores with plain commands, and returns those that need a function call.
func (k *Keeper) probe(ctx context.Context, states map[string]script.State) ([]string, error) {
	now, err := k.client.Redis().Time(ctx).Result()
	if err != nil {
		return nil, err
	}

	// Most semaphores have no holders, so only a second round trip looks at the scores.
	type reads struct{ free, held, live, liveInSeconds *redis.IntCmd }
	all := make(map[string]*reads, len(states))
	pipe := k.client.Redis().Pipeline()
	for name := range states {
		all[name] = &reads{free: pipe.LLen(ctx, k.layout.Permits(name)), held: pipe.ZCard(ctx, k.layout.Holders(name))}
	}
	if _, err := pipe.Exec(ctx); err != nil && !concernsOneKey(err) {
		return nil, err
	}
	for name, read := range all {
		if read.held.Val() > 0 {
			read.free = pipe.LLen(ctx, k.layout.Permits(name)) // again, or the permits of a busy one would rarely add up
			read.live = pipe.ZCount(ctx, k.layout.Holders(name), fmt.Sprint(now.UnixMilli()), "inf")
			read.liveInSeconds = pipe.ZCount(ctx, k.layout.Holders(name), fmt.Sprint(now.Unix()+1), fmt.Sprint(int64(script.MaxSeconds)))
		}
	}
	if _, err := pipe.Exec(ctx); err != nil && !concernsOneKey(err) {
		return nil, err
	}

	var due []string
	for name, read := range all {
		probe := script.Probe{State: states[name], Free: read.free.Val()}
		if read.live != nil {
			probe.Live = read.live.Val() + read.liveInSeconds.Val()
		}
		if probe.Free == 0 && probe.HasRawHolders() {
			k.replenisher.MarkBusy(name)
		}
		if probe.NeedsMaintenance(now) {
			due = append(due, name)
		}
	}
	return due, nil
}

// maintain makes a call on each semaphore, and hands those with missing permits to the replenisher. It returns how many
// are gone.
func (k *Keeper) maintain(names []string) (gone int) {
	requests := make([]semaphore.Request, len(names))
	for i, name := range names {
		requests[i] = script.Maintain{Key: name}
	}

	for i, reply := range k.workers.Do(requests, time.Now()) {
		missing, exists := reply.Value.(semaphore.Number)
		switch {
		case errors.Is(reply.Err, &semaphore.Error{Code: semaphore.CodeDown}):
			// Log nothing here. The health check already logs an outage once, and the worker logs a stuck migration once.
		case reply.Err != nil:
			k.Logger.Warn("cannot maintain semaphore", "semaphore", names[i], "error", reply.Err)
		case !exists:
			gone++
		case missing > 0:
			k.replenisher.Suspect(names[i])
		}
	}
	return gone
}
