package rawclients

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/redisbackend/internal/conn"
)

const (
	// reservers is the number of connections that may block in BLMOVE. Contended semaphores share them.
	reservers = 4
	// maxContended is the number of semaphores that can have a reserver, or wait for one.
	maxContended = 1024
	// reserveTimeout is the longest BLMOVE. Redis serves blocked clients in order, so it has to outlast the raw
	// clients that were blocked before it, which wait 30 s in the documented recipe.
	reserveTimeout = 35 * time.Second
)

// A Reserver keeps raw clients from starving the wait queue, and from passing a surplus permit around. It is safe for
// concurrent use.
//
// When a raw client pushes a permit, Redis hands it straight to the next client in BRPOP, so no function call ever
// sees it. The server therefore blocks among these clients, with a BLMOVE into the semaphore's List of reserved
// permits. Every call counts those as free, so a crash or a lost reply loses nothing.
type Reserver struct {
	Config
	attempts *tasks
	warn     sync.Once // that Redis rejects BLMOVE
}

// NewReserver returns a Reserver that works until ctx is done. It must then be awaited.
func NewReserver(ctx context.Context, cfg Config) *Reserver {
	return &Reserver{Config: cfg, attempts: newTasks(ctx, reservers, maxContended)}
}

// Wait waits for the Reserver's goroutines.
func (r *Reserver) Wait() { r.attempts.wait() }

// Start starts one attempt to reserve a permit of a semaphore, unless there are too many. It reports whether it has.
func (r *Reserver) Start(name string) bool {
	return r.attempts.start(func(ctx context.Context) { r.reserve(ctx, name) })
}

func (r *Reserver) reserve(ctx context.Context, name string) {
	// The more semaphores are waiting for a connection, the shorter the attempt.
	timeout := max(time.Second, reserveTimeout/time.Duration(1+r.attempts.waiting()))
	layout := r.Caller.Layout
	err := r.Client.BLMove(ctx, layout.Permits(name), layout.Reserved(name), "RIGHT", "LEFT", timeout).Err()

	hasFailed := err != nil && !errors.Is(err, redis.Nil)
	if conn.IsRejected(err) {
		r.warn.Do(func() {
			r.Logger.Warn("Redis rejects BLMOVE, so raw clients can starve the queue", "semaphore", name, "error", err)
		})
	} else if hasFailed {
		r.Logger.Debug("cannot reserve a permit", "semaphore", name, "error", err)
	}
	r.Workers.EndReserving(name, hasFailed)
}
