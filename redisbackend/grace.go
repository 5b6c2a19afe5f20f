package redisbackend

import (
	"context"
	"errors"
	"math"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// graceSteps is how often a grace period counts the holders again. A ZADD hides a ZREM only within the same step.
const graceSteps = 10

// replenishIfQuiet restores the missing permits if the Lists of free permits stay untouched for the grace period. WATCH
// proves that nobody has taken a permit meanwhile. It returns their number, or errInUse if the semaphore is busy.
func (r *replenisher) replenishIfQuiet(ctx context.Context, name string) (restored int64, err error) {
	// If Redis refused MULTI, it would run the call whatever WATCH has seen.
	reason, err := r.client.Do(ctx, r.env.caller.Library.CheckTransaction(r.env.layout)...).Text()
	if err == nil {
		return 0, errors.New(reason)
	}
	if !errors.Is(err, redis.Nil) {
		return 0, err
	}

	err = r.client.Watch(ctx, func(tx *redis.Tx) error {
		if err := r.awaitGrace(ctx, tx, name); err != nil {
			return err
		}
		restored, err = r.replenishAll(ctx, tx, name)
		return err
	}, r.env.layout.Permits(name), r.env.layout.Reserved(name))
	return restored, err
}

// awaitGrace waits for the grace period. Every renewal touches the ZSET, so it watches that key only at the end, and
// compares counts instead. If they change, a raw client may be between a separate ZREM and RPUSH, and it returns
// errInUse.
func (r *replenisher) awaitGrace(ctx context.Context, tx *redis.Tx, name string) error {
	first, err := r.count(ctx, tx, name)
	if err != nil {
		return err
	}

	for step := 1; step <= graceSteps; step++ {
		if !sleep(ctx, r.env.ReconcileGrace/graceSteps) {
			return ctx.Err() // tx has its connection already, so it would ignore the cancellation
		}
		if step == graceSteps {
			if err := tx.Watch(ctx, r.env.layout.Holders(name)).Err(); err != nil {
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
func (r *replenisher) count(ctx context.Context, tx *redis.Tx, name string) (counts, error) {
	capacity, err := tx.HGet(ctx, r.env.layout.Meta(name), "capacity").Int64()
	if err != nil && !errors.Is(err, redis.Nil) {
		return counts{}, err
	}
	held, err := tx.ZCard(ctx, r.env.layout.Holders(name)).Result()
	return counts{capacity: capacity, held: held}, err
}

// replenishAll sends a Replenish in a transaction. That bypasses the key worker, so it needs a session of its own. It
// needs no deadline, because the transaction fails if anything has changed.
func (r *replenisher) replenishAll(ctx context.Context, tx *redis.Tx, name string) (int64, error) {
	caller := r.env.caller
	caller.ID += "-reconciler"
	call := &script.Call{
		Number:   r.env.sequence.Add(1),
		Deadline: math.MaxInt64,
		Admitted: true, // each watcher makes one call per grace period at most
		Ops:      []*script.Op{{Request: script.Replenish{Key: name, All: true}}},
	}
	watermark, err := r.env.watermark(r.env.layout.Permits(name))
	if err != nil {
		return 0, err
	}
	r.env.guard(name, call, watermark)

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

	// If Redis has deferred the Replenish, the key worker finishes what was in its way, and the next pass tries again.
	if reply.Unfinished {
		w := r.workers.lock(name)
		w.requestAdmission()
		w.unlockAndSubmit()
	}

	r.env.report(name, reply)
	var restored semaphore.Number
	for _, result := range reply.Results {
		n, _ := result.Value.(semaphore.Number)
		restored += n
	}
	return int64(restored), nil
}
