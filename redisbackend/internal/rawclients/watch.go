package rawclients

import (
	"context"
	"errors"
	"math"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// graceSteps is how often a grace period counts the holders again. A ZADD hides a ZREM only within the same step.
const graceSteps = 10

// replenishIfQuiet adds the missing permits if the Lists of free permits stay untouched for the grace period. WATCH
// proves that nobody has taken a permit meanwhile. It returns their number, or errInUse if the semaphore is busy.
func (r *Replenisher) replenishIfQuiet(ctx context.Context, name string) (added int64, err error) {
	// If Redis refused MULTI, it would run the call whatever WATCH has seen.
	reason, err := r.Client.Do(ctx, r.Caller.Library.CheckTransaction(r.Caller.Layout)...).Text()
	if err == nil {
		return 0, errors.New(reason)
	}
	if !errors.Is(err, redis.Nil) {
		return 0, err
	}

	err = r.Client.Watch(ctx, func(tx *redis.Tx) error {
		if err := r.awaitGrace(ctx, tx, name); err != nil {
			return err
		}
		added, err = r.replenishAll(ctx, tx, name)
		return err
	}, r.Caller.Layout.Permits(name), r.Caller.Layout.Reserved(name))
	return added, err
}

// awaitGrace waits for the grace period. Every renewal touches the ZSET, so it watches that key only at the end, and
// compares counts instead. If they change, a raw client may be between a separate ZREM and RPUSH, and it returns
// errInUse.
func (r *Replenisher) awaitGrace(ctx context.Context, tx *redis.Tx, name string) error {
	first, err := r.count(ctx, tx, name)
	if err != nil {
		return err
	}

	for step := 1; step <= graceSteps; step++ {
		if !wakeup.Sleep(ctx, r.Grace/graceSteps, nil) {
			return ctx.Err() // tx has its connection already, so it would ignore the cancellation
		}
		if step == graceSteps {
			if err := tx.Watch(ctx, r.Caller.Layout.Holders(name)).Err(); err != nil {
				return err
			}
		}

		current, err := r.count(ctx, tx, name)
		if err != nil {
			return err
		}
		if current != first {
			return errInUse
		}
	}
	return nil
}

// counts are the numbers that decide, together with the Lists, how many permits are missing.
type counts struct{ capacity, held int64 }

// count reads the counts of a semaphore. A deleted one has capacity 0.
func (r *Replenisher) count(ctx context.Context, tx *redis.Tx, name string) (counts, error) {
	capacity, err := tx.HGet(ctx, r.Caller.Layout.Meta(name), "capacity").Int64()
	if err != nil && !errors.Is(err, redis.Nil) {
		return counts{}, err
	}
	held, err := tx.ZCard(ctx, r.Caller.Layout.Holders(name)).Result()
	return counts{capacity: capacity, held: held}, err
}

// replenishAll sends a Replenish in a transaction. That bypasses the worker, so it needs a session of its own. It
// needs no deadline, because the transaction fails if anything has changed.
func (r *Replenisher) replenishAll(ctx context.Context, tx *redis.Tx, name string) (int64, error) {
	caller := r.Caller
	caller.ID += "-reconciler"
	call := &script.Call{
		Admitted: true, // each watcher makes one call per grace period at most
		Ops:      []*script.Op{{Request: script.Replenish{Key: name, All: true}}},
	}
	if err := r.Workers.Prepare(name, call); err != nil {
		return 0, err
	}
	call.Deadline = math.MaxInt64

	pipe := tx.TxPipeline()
	command := pipe.Do(ctx, caller.NewSession(name).Command(call)...)
	if _, err := pipe.Exec(ctx); err != nil {
		return 0, err
	}
	texts, _ := command.StringSlice()
	reply, err := script.ParseReply(texts, call.Ops)
	if err != nil {
		return 0, err
	}

	r.Workers.Follow(name, reply)

	var added semaphore.Number
	for _, result := range reply.Results {
		n, _ := result.Value.(semaphore.Number)
		added += n
	}
	return int64(added), nil
}
