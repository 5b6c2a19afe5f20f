package redisbackend

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

const (
	// probeBatch is the number of semaphores that are probed in one round trip.
	probeBatch = 500
	// probePause is the pause per probed semaphore. A probe costs Redis about 10 µs, so this keeps the reconciler
	// near 0.5 % of its time.
	probePause = 2 * time.Millisecond
	// watchers is the number of connections that may watch a semaphore with missing permits.
	watchers = 8
)

// reconciler maintains semaphores that no client is using. It expires leases, removes idle semaphores, and
// restores the permits of raw clients that crashed between BRPOP and ZADD.
type reconciler struct {
	env     *env
	client  redis.UniversalClient
	workers *workers

	shortfalls chan string // semaphores with missing permits, for the watchers
	watched    sync.Map    // the set of names that are in shortfalls or being watched
}

func newReconciler(env *env, client redis.UniversalClient, workers *workers) *reconciler {
	return &reconciler{env: env, client: client, workers: workers, shortfalls: make(chan string, 4096)}
}

// run starts a pass at every multiple of the interval, until ctx is done.
func (r *reconciler) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	defer close(r.shortfalls)
	for range watchers {
		running.Go(func() {
			for name := range r.shortfalls {
				if err := r.restore(ctx, name); err != nil && ctx.Err() == nil {
					r.env.Logger.Warn("cannot restore missing permits", "semaphore", name, "error", err)
				}
				r.watched.Delete(name)
			}
		})
	}
	for began := time.Now(); sleep(ctx, r.env.ReconcileEvery-time.Since(began)%r.env.ReconcileEvery); {
		if err := r.pass(ctx); err != nil && ctx.Err() == nil {
			r.env.Logger.Warn("reconciler pass failed", "error", err)
		}
	}
}

// pass checks all semaphores, unless another server has just done so. The lock only saves work; concurrent passes
// are safe.
func (r *reconciler) pass(ctx context.Context) error {
	began, lock, ttl := time.Now(), r.env.layout.ReconcilerLock(), r.env.ReconcileEvery*9/10
	err := r.client.Do(ctx, "SET", lock, r.env.caller.ID, "NX", "PX", ttl.Milliseconds()).Err()
	if errors.Is(err, redis.Nil) {
		return nil
	} else if err != nil && !redis.IsOOMError(err) { // a pass can free memory
		return fmt.Errorf("take lock: %w", err)
	}
	names := registry{r.client, r.env.layout.Registries()}
	for cursor := uint64(0); ; {
		page, err := names.page(ctx, cursor, probeBatch)
		if err != nil {
			return err
		}
		due, err := r.probe(ctx, page.Keys)
		if err != nil {
			return fmt.Errorf("probe semaphores: %w", err)
		}
		r.maintain(due)
		if cursor = page.Next; cursor == 0 {
			break
		}
		pause := time.Duration(len(page.Keys)) * probePause
		if err := r.client.Do(ctx, "PEXPIRE", lock, 2*pause.Milliseconds()+1, "GT").Err(); err != nil {
			return fmt.Errorf("extend lock: %w", err)
		}
		sleep(ctx, pause)
	}
	r.env.Metrics.countPass(time.Since(began))
	return nil
}

// probe reads semaphores with plain commands, and returns a request for each that needs a function call.
func (r *reconciler) probe(ctx context.Context, names []string) (due []semaphore.Request, err error) {
	now, err := r.client.Time(ctx).Result()
	if err != nil {
		return nil, err
	}
	pipe, layout, minScore := r.client.Pipeline(), r.env.layout, strconv.FormatInt(now.UnixMilli(), 10)
	states, free, live := make([]*redis.SliceCmd, len(names)), make([]*redis.IntCmd, len(names)), make([]*redis.IntCmd, len(names))
	for i, name := range names {
		states[i] = pipe.HMGet(ctx, layout.Meta(name), script.ProbeFields()...)
		free[i] = pipe.LLen(ctx, layout.Permits(name))
		live[i] = pipe.ZCount(ctx, layout.Holders(name), minScore, "inf")
	}
	// A missing key, or one of the wrong type, concerns only its own semaphore.
	if _, err := pipe.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) && rejection(conn.Classify(err)) == nil {
		return nil, err
	}
	for i, name := range names {
		if (script.Probe{Meta: states[i].Val(), Free: free[i].Val(), Live: live[i].Val()}).NeedsMaintenance(now) {
			due = append(due, script.Maintain{Key: name})
		}
	}
	return due, nil
}

// maintain executes the requests, and hands semaphores with missing permits to the watchers.
func (r *reconciler) maintain(requests []semaphore.Request) {
	replies := make([]semaphore.Reply, len(requests))
	r.workers.do(requests, replies, time.Now())
	for i, reply := range replies {
		name := requests[i].Semaphore()
		switch {
		case reply.Err != nil:
			r.env.Logger.Warn("cannot maintain semaphore", "semaphore", name, "error", reply.Err)
		case reply.Value == nil:
			r.env.Metrics.removed.Inc()
		case reply.Value != semaphore.Number(0) && len(r.shortfalls) < cap(r.shortfalls):
			if _, watched := r.watched.LoadOrStore(name, true); !watched {
				r.shortfalls <- name
			}
		}
	}
}

// restore reconciles a semaphore if its List and ZSET stay untouched for the grace period. Comparing two readings
// is not enough: on a busy semaphore, some raw client is always between BRPOP and ZADD.
func (r *reconciler) restore(ctx context.Context, name string) error {
	err := r.client.Watch(ctx, func(tx *redis.Tx) error {
		sleep(ctx, r.env.ReconcileGrace)
		return r.reconcile(ctx, tx, name)
	}, r.env.layout.Permits(name), r.env.layout.Holders(name))
	if errors.Is(err, redis.TxFailedErr) {
		return nil
	}
	return err
}

// reconcile sends a Reconcile in a transaction. That bypasses the key worker, so it needs a session of its own. It
// needs no deadline, because the transaction fails if anything has changed.
func (r *reconciler) reconcile(ctx context.Context, tx *redis.Tx, name string) error {
	caller := r.env.caller
	caller.ID += "-reconciler"
	call := &script.Call{
		Number: r.env.sequence.Add(1), Deadline: math.MaxInt64, TokenFloor: r.env.tokenFloor.Load(),
		Ops: []*script.Op{{Request: semaphore.Reconcile{Key: name}}},
	}
	pipe := tx.TxPipeline()
	command := pipe.Do(ctx, caller.NewSession(name).Command(call)...)
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	text, _ := command.Val().(string)
	reply, err := script.ParseReply(text, call.Ops)
	if err != nil {
		return err
	}
	r.env.reportExpired(name, reply)
	for _, result := range reply.Results {
		if n, _ := result.Value.(semaphore.Number); n > 0 {
			r.env.Metrics.reconciled.Add(float64(n))
			r.env.Logger.Info("restored missing permits", "semaphore", name, "permits", int64(n))
		}
	}
	return nil
}
