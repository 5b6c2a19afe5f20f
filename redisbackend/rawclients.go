package redisbackend

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

// reservers is the number of connections that may block in BLMOVE. Contended semaphores share them.
const reservers = 4

// maxContended is the number of semaphores that can wait for a reserver.
const maxContended = 1024

// reserveTimeout is the longest BLMOVE. Redis serves blocked clients in order, so it has to outlast the raw
// clients that were blocked before it, which wait 30 s in the documented recipe.
const reserveTimeout = 35 * time.Second

// reservePermits keeps raw clients from starving the wait queue, and from passing a surplus permit around, until ctx
// is done.
//
// When a raw client pushes a permit, Redis hands it straight to the next client in BRPOP, so no function call ever
// sees it. The server therefore blocks among these clients, with a BLMOVE into the semaphore's List of reserved
// permits. Every call counts those as free, so a crash or a lost reply loses nothing.
func reservePermits(ctx context.Context, env *env, client redis.UniversalClient, workers *workers) {
	for {
		select {
		case <-ctx.Done():
			return
		case name := <-env.contended:
			reservePermit(ctx, env, client, workers, name)
		}
	}
}

// reservePermit makes one attempt to reserve a permit of a semaphore.
func reservePermit(ctx context.Context, env *env, client redis.UniversalClient, workers *workers, name string) {
	// The more semaphores are waiting for a reserver, the shorter the attempt.
	timeout := max(time.Second, reserveTimeout/time.Duration(1+len(env.contended)))
	err := client.BLMove(ctx, env.layout.Permits(name), env.layout.Reserved(name), "RIGHT", "LEFT", timeout).Err()
	failed := err != nil && !errors.Is(err, redis.Nil)
	if rejection(conn.Classify(err)) != nil {
		env.warnReserving.Do(func() {
			env.Logger.Warn("Redis rejects BLMOVE, so raw clients can starve the queue", "semaphore", name, "error", err)
		})
	} else if failed {
		env.Logger.Debug("cannot reserve a permit", "semaphore", name, "error", err)
	}

	w := workers.lock(name)
	defer w.unlockAndSubmit()
	w.reserving = false
	// Call Redis, which gives the reserved permit to a waiter, or drops it. If another is needed, the reply starts the
	// next attempt. Do not call after a failure, or a BLMOVE that keeps failing would cause a busy loop.
	if !failed {
		w.pending = append(w.pending, internalOp(script.Maintain{Key: name}))
	}
}

// startReserving queues the semaphore for reservePermits, unless the worker has done so already.
func (w *worker) startReserving() {
	if w.reserving {
		return
	}
	select {
	case w.env.contended <- w.name:
		w.reserving = true
	default: // the next heartbeat tries again
	}
}
